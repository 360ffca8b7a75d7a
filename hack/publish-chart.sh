#!/usr/bin/env bash
# publish-chart.sh ARCHIVE REPOSITORY: pushes the packaged chart to REPOSITORY/distlock, and signs it as .goreleaser.yaml signs
# the image. It signs the digest, because a tag could change in between.
set -euo pipefail

archive=${1:?name the packaged chart} repository=${2:?name the repository, such as ghcr.io/distlock-dev/charts}
helm=${HELM:-$(dirname "$0")/../bin/helm}

pushed=$("$helm" push "$archive" "oci://$repository" 2>&1) || { echo "$pushed" >&2; exit 1; }
echo "$pushed"
digest=$(sed -nE 's/^Digest: (sha256:[0-9a-f]{64})$/\1/p' <<<"$pushed")
if [[ -z $digest ]]; then
  echo "publish-chart: helm push printed no digest, so the chart is not signed: run cosign sign $repository/distlock@DIGEST" >&2
  exit 1
fi
cosign sign --yes "$repository/distlock@$digest"
