# shellcheck shell=bash
# Source this in the repository's root. It installs the missing language runtimes into bin/runtimes, and adds them to the PATH.
# They come from conda-forge, because their Debian packages work only when installed system-wide.
conda=$(command -v micromamba || command -v mamba || command -v conda || echo false)
for runtime in python3:python npm:nodejs javac:openjdk; do
  program=${runtime%:*}
  prefix=$PWD/bin/runtimes/${runtime#*:}
  PATH=$PATH:$prefix/bin
  command -v "$program" >/dev/null ||
    "$conda" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "${runtime#*:}" ||
    echo "runtimes: could not install $program; add it to the PATH" >&2
done
