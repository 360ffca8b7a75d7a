#!/usr/bin/env bash
# Provides ruby, rbs, php, dotnet and csc in bin/example-runtimes, for the weekly test of the Ruby, PHP and C# examples.
# It also provides java21 and javac21, for the weekly tests of virtual threads.
# Ruby and PHP come from Debian, unless they are installed. The .NET SDK and Java come from conda-forge, or else from their releases.
# Tests that need an unavailable program are skipped, or fail if CI is true.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

dotnet_version=10.0.401
java_version=21.0.10
java_build=7 # of the Temurin release
launchers=$PWD/bin/example-runtimes
conda=$(command -v micromamba || command -v mamba || command -v conda || echo false)

unavailable() { echo "example-runtimes: could not install $1; $2" >&2; }

# launcher NAME WORD...: creates the program NAME, which passes the words and its own arguments to env.
launcher() {
  printf '#!/usr/bin/env bash\nexec env %s"$@"\n' "$(printf '%q ' "${@:2}")" >"$launchers/$1" && chmod +x "$launchers/$1"
}

path_list() {
  local IFS=:
  echo "$*"
}

install_ruby() {
  local usr=$PWD/bin/ruby/usr
  if command -v ruby >/dev/null; then
    launcher ruby "$(command -v ruby)"
  else
    hack/debian.sh bin/ruby /usr/bin/ruby ruby || return
    launcher ruby "LD_LIBRARY_PATH=$(path_list "$usr"/lib/*-linux-gnu)" "GEM_PATH=$(path_list "$usr"/lib/ruby/gems/*)" \
      "RUBYLIB=$(path_list "$usr"/lib/ruby/vendor_ruby "$usr"/lib/ruby/[0-9]* "$usr"/lib/*-linux-gnu/ruby/[0-9]*)" "$usr/bin/ruby"
  fi
  launcher rbs "$launchers/ruby" -e 'load Gem.bin_path("rbs", "rbs")' --
}

install_php() {
  local usr=$PWD/bin/php/usr
  if command -v php >/dev/null; then
    launcher php "$(command -v php)"
  else
    hack/debian.sh bin/php '/usr/bin/php[0-9]*' php-cli || return
    launcher php "LD_LIBRARY_PATH=$(path_list "$usr"/lib/*-linux-gnu)" "$usr"/bin/php[0-9]*
  fi
}

# download_dotnet DIRECTORY
download_dotnet() {
  local platform
  platform=$(go env GOOS)-$(go env GOARCH)
  platform=${platform/darwin/osx}
  platform=${platform/amd64/x64}
  mkdir -p "$1"
  curl -fsSL "https://builds.dotnet.microsoft.com/dotnet/Sdk/$dotnet_version/dotnet-sdk-$dotnet_version-$platform.tar.gz" | tar -xzf - -C "$1"
}

install_dotnet() {
  local prefix=$PWD/bin/dotnet root=$PWD/bin/dotnet/lib/dotnet references
  if [[ ! -d $root/sdk/$dotnet_version ]]; then
    rm -rf "$prefix"
    "$conda" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "dotnet-sdk=$dotnet_version" >&2 ||
      download_dotnet "$root" || { rm -rf "$prefix"; return 1; }
  fi
  launcher dotnet DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_EnableDiagnostics=0 DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 "$root/dotnet"
  # Unlike dotnet build, the compiler itself restores no packages.
  references=("$root"/packs/Microsoft.NETCore.App.Ref/*/ref/*/*.dll)
  launcher csc "$launchers/dotnet" "$root/sdk/$dotnet_version/Roslyn/bincore/csc.dll" -nologo "${references[@]/#/-reference:}"
}

# download_java DIRECTORY
download_java() {
  local platform depth=1
  platform=$(go env GOOS)/$(go env GOARCH)
  platform=${platform/darwin/mac}
  platform=${platform/amd64/x64}
  platform=${platform/arm64/aarch64}
  [[ $platform != mac/* ]] || depth=3 # the JDK is in Contents/Home
  mkdir -p "$1"
  curl -fsSL "https://api.adoptium.net/v3/binary/version/jdk-$java_version%2B$java_build/$platform/jdk/hotspot/normal/eclipse" |
    tar -xzf - -C "$1" --strip-components $depth
}

install_java() {
  local prefix=$PWD/bin/java21 home=$PWD/bin/java21/lib/jvm
  if ! grep -qsF "JAVA_VERSION=\"$java_version" "$home/release"; then
    rm -rf "$prefix"
    "$conda" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "openjdk=$java_version" >&2 ||
      download_java "$home" || { rm -rf "$prefix"; return 1; }
  fi
  launcher java21 "$home/bin/java"
  launcher javac21 "$home/bin/javac"
}

rm -rf "$launchers"
mkdir -p "$launchers"
install_ruby || unavailable Ruby "add ruby to the PATH to run its tests"
install_php || unavailable PHP "add php to the PATH to run its tests"
install_dotnet || unavailable "the .NET SDK" "unpack version $dotnet_version into bin/dotnet/lib/dotnet to run its tests"
install_java || unavailable "Java 21" "unpack JDK $java_version into bin/java21/lib/jvm to run its tests"
