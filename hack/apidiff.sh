#!/usr/bin/env bash
# apidiff.sh [COUNT]: fails if the public Go API is incompatible with an earlier version, apart from the changes
# in hack/apidiff-allowed.txt. COUNT limits it to the latest versions. Run it with `make apidiff`.
set -euo pipefail
cd "$(dirname "$0")/.."

apidiff=$PWD/bin/apidiff module=$(go list -m) work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
grep '^[0-9]' internal/testing/compat/versions.txt | tail -n "${1:-+1}" >"$work/versions"
while read -r version commit; do
  git cat-file -e "$commit^{commit}" || { echo "apidiff: version $version (commit $commit) is missing: run git fetch --unshallow" >&2; exit 1; }
  git archive --prefix="$commit/" "$commit" | tar -x -C "$work"
  # Today's dependencies are already compiled. go list adds any that only this version needs.
  cp go.mod go.sum "$work/$commit"
  go list -C "$work/$commit" -mod=mod -deps . ./lock/... >/dev/null
  for package in api/v1alpha1 lock lock/locktest fence controllers; do
    [[ -d $work/$commit/$package ]] || continue # not in this version yet
    (cd "$work/$commit" && "$apidiff" -w "$work/old" "$module/$package")
    "$apidiff" -incompatible "$work/old" "$module/$package" | sed "s|^- |$version $package: |"
  done
done <"$work/versions" >"$work/found"
awk 'NR == FNR { checked[$1]; next } $1 in checked' "$work/versions" hack/apidiff-allowed.txt >"$work/allowed"
if ! diff <(sort "$work/allowed") <(sort "$work/found"); then
  echo "apidiff: restore the API in the lines marked >, and remove the lines marked < from hack/apidiff-allowed.txt" >&2
  exit 1
fi
echo "apidiff: compatible with $(cut -d ' ' -f 1 "$work/versions" | paste -s -d ' ' -)"
