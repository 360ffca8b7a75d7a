#!/usr/bin/env bash
# tool.sh NAME PACKAGE=VERSION COMMAND...: installs the program bin/NAME from a conda-forge package. If there is no conda
# client or no such package, it runs COMMAND, which must build the same version from source into bin/ or $GOBIN.
# Set PROGRAM if the package has another name for the program.
set -euo pipefail
cd "$(dirname "$0")/.."

name=$1 package=$2
shift 2

prefix=$PWD/bin/conda/$name
conda=$(command -v micromamba || command -v mamba || command -v conda || echo false)
mkdir -p bin
rm -rf "bin/$name" "$prefix"
if ! "$conda" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$package" >&2; then
  echo "tool: $package is not available from conda-forge; building it from source" >&2
  GOBIN=$prefix/bin "$@"
fi
if [[ ! -e bin/$name ]]; then
  program=$prefix/bin/${PROGRAM:-$name}
  test -x "$program" || { echo "tool: $package has no program ${PROGRAM:-$name}" >&2; exit 1; }
  touch "$program" # make compares the time of the link's target
  ln -s "${program#"$PWD"/bin/}" "bin/$name"
fi
