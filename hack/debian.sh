#!/usr/bin/env bash
# debian.sh DIRECTORY FILE PACKAGE...: unpacks Debian's packages, and those that they need, into DIRECTORY. It does nothing if the
# program FILE is there, or installed. It installs nothing and starts no daemon. It fails if there is no apt, or no such
# package.
set -euo pipefail
cd "$(dirname "$0")/.."

dir=$1 file=$2
shift 2

there() { compgen -G "$file" >/dev/null || compgen -G "$dir$file" >/dev/null; }

download() {
  apt-get -qq -y -o APT::Sandbox::User=root -o Debug::NoLocking=1 -o Dir::Cache::archives="$archives" \
    --no-install-recommends --download-only install "$@" >/dev/null
}

if there; then
  exit 0
fi
command -v apt-get >/dev/null && command -v dpkg-deb >/dev/null || { echo "debian: no $file, and no apt here" >&2; exit 1; }
archives=$(mktemp -d)
exec 9> >(trap '' HUP INT TERM; cat; rm -rf "$archives") # when this script has ended, however it does
mkdir "$archives/partial"
if ! download "$@"; then # the lists of packages are missing, or too old
  [[ $(id -u) == 0 ]] || { echo "debian: only root can renew apt's lists" >&2; exit 1; }
  apt-get -qq update
  download "$@"
fi
mkdir -p "$dir"
for package in "$archives"/*.deb; do
  # LLVM only compiles queries, which the tests switch off. It is larger than everything else together.
  [[ $package == */libllvm* ]] || dpkg-deb --extract "$package" "$dir"
done
there || { echo "debian: no $file in $*" >&2; exit 1; }
