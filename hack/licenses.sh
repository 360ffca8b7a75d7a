#!/usr/bin/env bash
# licenses.sh DIRECTORY: replaces DIRECTORY with the licenses and notices of the modules in the released programs, by import
# path. It needs bin/go-licenses, which fails if it does not recognize a license.
set -euo pipefail
cd "$(dirname "$0")/.."

dir=${1:?name the directory to write, such as bin/licenses}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# go-licenses recognizes the standard library by this path, which it would otherwise take from its own build.
GOROOT=$(go env GOROOT)
export GOROOT CGO_ENABLED=0

# collect OS PACKAGE... adds the licenses of the packages' dependencies, which differ between operating systems.
collect() {
  GOOS=$1 bin/go-licenses save --save_path "$work/$1" "${@:2}"
  chmod -R u+w "$work/$1" # the module cache is read-only
  cp -R "$work/$1/." "$work/all"
}

mkdir -p "$work/all/go"
cp "$GOROOT/LICENSE" "$work/all/go/" # for the runtime and the standard library
collect linux . ./cmd/kubectl-distlock
collect darwin ./cmd/kubectl-distlock
collect windows ./cmd/kubectl-distlock
chmod -R u+w,a+rX "$work/all" # the image's user does not own its files
rm -rf "$dir"
mkdir -p "$(dirname "$dir")"
mv "$work/all" "$dir"
