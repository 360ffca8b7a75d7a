#!/usr/bin/env bash
# Runs the benchmarks. Arguments are passed on.
set -euo pipefail
cd "$(dirname "$0")/.."

[[ $* != *kueue* && $* != *batch* ]] || make bin/kueue
go build -C test/performance -o "$PWD/bin/bench" .
unset GOGC # the measured programs would inherit it
exec bin/bench "$@"
