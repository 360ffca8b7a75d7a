#!/usr/bin/env bash
# package-clients.sh DIRECTORY: writes the Python wheel, the npm tarball, the Java file and the license for a release.
# It needs npm and bin/pip, and uses no registry.
set -euo pipefail
cd "$(dirname "$0")/.."

mkdir -p "$1"
dir=$(cd "$1" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Both tools pack a LICENSE that is in the package's directory. pip also writes into that directory, so they get copies.
for client in python node; do
  cp -R "clients/$client" "$work/"
  cp LICENSE "$work/$client/"
done
rm -rf "$work/python/build" # pip would pack what an earlier build has left
bin/pip wheel --quiet --no-index --no-build-isolation --disable-pip-version-check --wheel-dir "$dir" "$work/python"
tarball=$(npm pack --silent --offline --pack-destination "$work" "$work/node")
mv "$work/$tarball" "$dir/distlock-node-${tarball#distlock-}" # the Helm chart has the name that npm chooses
cp clients/java/DistLock.java LICENSE "$dir/"
