#!/usr/bin/env bash
# Runs the simulator's search with every single fault, and then the linearizability check. Arguments are flags for go
# test, and select only the latter. A failed check keeps its output, histories and logs in bin/faults, and its last line
# says whether safety was violated.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

if (($# == 0)) && [[ ${REGROUP:-0} != 1 ]]; then # see hack/test.sh
  hack/search.sh || exit
fi

export GOGC=${GOGC:-300} # trades memory for CPU time
mkdir -p bin/faults
run=$(mktemp -d "$PWD/bin/faults/$(date +%Y%m%d-%H%M%S).XXX") || exit
if go test -C test/chaos/linearizability . -count 1 -vet=off -timeout 0 -v -run 'TestLinearizability_UnderAllFaults|TestBusySemaphore_' -artifacts -outputdir="$run" "$@" 2>&1 | tee "$run/output.log"; then
  grep -q '^=== RUN' "$run/output.log" || { echo 'faults: FAIL: no test ran: check the pattern of -run' >&2; exit 1; }
  rm -rf "$run"
  exit 0
fi
verdicts=$(sed -n 's/.* verdict: //p' "$run/output.log")
verdict=$(grep -m 1 SAFETY <<<"$verdicts" || head -n 1 <<<"$verdicts")
echo "faults: FAIL: ${verdict:-no verdict, because the setup or the test harness failed}; artifacts are in $run" >&2
exit 1
