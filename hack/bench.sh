#!/usr/bin/env bash
# Runs the benchmarks with the previous version as the baseline. Its client is copied under another import path and linked into the
# same program, so that the same code measures both versions. Arguments are passed on.
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(awk '/^[0-9]/ { commit = $2 } END { print commit }' internal/testing/compat/versions.txt)
module=github.com/distlock-dev/distlock
baseline=bin/_baseline # patterns such as ./... skip a directory that starts with _
flags=()

if git cat-file -e "$commit^{commit}" 2>/dev/null; then
  rm -rf "$baseline"
  mkdir -p "$baseline/tree"
  git archive "$commit" | tar -x -C "$baseline/tree"
  git archive "$commit" api internal lock | tar -x -C "$baseline" --exclude '*_test.go'
  find "$baseline"/{api,internal,lock} -name '*.go' -exec sed -i "s|\"$module/|\"$module/$baseline/|" {} +
  echo '{"Replace": {"linked.go": "testdata/linked.go"}}' >"$baseline/overlay.json"
  flags=(-overlay "$PWD/$baseline/overlay.json")
fi
[[ $* != *kueue* ]] || make bin/kueue
go build -C test/performance "${flags[@]}" -o "$PWD/bin/bench" .
unset GOGC # the measured programs would inherit it
exec bin/bench "$@"
