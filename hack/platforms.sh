#!/usr/bin/env bash
# Type-checks the code for the other operating systems: everything for macOS, and what users build for Windows.
set -euo pipefail
cd "$(dirname "$0")/.."

go build -o bin/typecheck ./hack/typecheck
export CGO_ENABLED=0
# These modules have the same versions of their shared dependencies, so each package is checked once.
for module in . test examples; do
  GOOS=darwin go list -C $module -deps -test -json ./...
done | bin/typecheck
GOOS=darwin go list -C hack/deploy -deps -test -json ./... | bin/typecheck
GOOS=windows go list -deps -json ./cmd/kubectl-distlock ./lock ./lock/locktest ./fence | bin/typecheck
echo "platforms: the code compiles for macOS and Windows"
