#!/usr/bin/env bash
# publish-chart.sh ARCHIVE REPOSITORY: pushes the packaged chart to REPOSITORY/distlock, and signs it as .goreleaser.yaml signs
# the image. It signs the digest, because a tag could change in between.
#
# It can be repeated after a failure. It never replaces a published chart, because a second push would change the digest.
set -euo pipefail

archive=${1:?name the packaged chart} repository=${2:?name the repository, such as ghcr.io/distlock-dev/charts}
helm=${HELM:-$(dirname "$0")/../bin/helm}

version=$("$helm" show chart "$archive" | sed -n 's/^version: //p')
published=$(mktemp -d)
trap 'rm -rf "$published"' EXIT

# A registry can deny access to a repository that does not exist yet. If it exists, the push is denied too.
is_absent() { grep -qiE ': not found|(name|manifest) unknown|denied' <<<"$1"; }

if output=$("$helm" pull "oci://$repository/distlock" --version "$version" --destination "$published" 2>&1); then
  if ! cmp -s "$archive" "$published"/*.tgz; then
    echo "publish-chart: $repository/distlock:$version exists, and differs from $archive: release another version" >&2
    exit 1
  fi
elif is_absent "$output"; then
  output=$("$helm" push "$archive" "oci://$repository" 2>&1) || { echo "$output" >&2; exit 1; }
else
  echo "$output" >&2
  echo "publish-chart: cannot tell whether $repository/distlock:$version exists, so nothing was pushed: try again" >&2
  exit 1
fi
echo "$output"

digest=$(sed -nE 's/^Digest: (sha256:[0-9a-f]{64})$/\1/p' <<<"$output")
if [[ -z $digest ]]; then
  echo "publish-chart: helm printed no digest, so the chart is not signed: run cosign sign $repository/distlock@DIGEST" >&2
  exit 1
fi
cosign sign --yes "$repository/distlock@$digest"
