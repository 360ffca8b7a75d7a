#!/usr/bin/env bash
# Runs the simulator's search with every single fault.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

if ! go test ./controllers/internal/simulation -count 1 -vet=off -timeout 40m -run 'TestSearch_(EveryFault|SingleReplica)' -faults 1 -skip-weekly; then
  echo 'faults: FAIL: the search in the simulator has failed; the output above says how to replay a violation' >&2
  exit 1
fi
