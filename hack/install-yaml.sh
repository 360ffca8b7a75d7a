#!/usr/bin/env bash
# install-yaml.sh [DIRECTORY [VERSION]] writes the manifests for `kubectl apply -f`. The defaults are dist and the latest
# image. It uses the control plane's kubectl, so that the output is reproducible.
set -euo pipefail
cd "$(dirname "$0")/.."

dir=${1:-dist} version=${2:-latest}
assets=$(go run ./hack/assets)
mkdir -p "$dir"
trap 'rm -f "$dir"/*.tmp' EXIT
write() { # FILE DIRECTORY VERSIONS
  {
    echo "# DistLock, for Kubernetes $3: kubectl apply --server-side -f $1. Generated from $2 by make install-yaml."
    "$assets/kubectl" kustomize "$2" | sed "s|\(image: ghcr.io/distlock-dev/distlock\):latest$|\1:$version|"
  } >"$dir/$1.tmp"
  mv "$dir/$1.tmp" "$dir/$1"
}
write install.yaml config/default "1.36 and newer"
write install-older.yaml config/older "1.32 to 1.35"
write priority-level.yaml config/priority-level "1.32 and newer"
