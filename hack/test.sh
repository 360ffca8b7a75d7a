#!/usr/bin/env bash
# test.sh fast|integration|all|compat [FLAG...]: runs go test -json on the packages of a tier, across modules.
# test.sh compile: fills the build cache for the tier all.
# The Makefile provides the control plane and formats the output with gotestsum.
set -euo pipefail
cd "$(dirname "$0")/.."

tier=$1
shift
flags=(-json -count=1 -vet=off -timeout=20m -p=3 "$@")
failed=0
run() { go test -C "$1" "${flags[@]}" "${@:2}" || failed=1; }

compile() {
  for module in . test examples; do go list -C $module -export -test ./... >/dev/null; done
  [[ -z ${RACE:-} ]] || CGO_ENABLED=1 go list -race -export -test ./... >/dev/null
}
if [[ $tier == compile ]]; then
  compile
  exit
fi

for runtime in "$PWD"/bin/runtimes/*/bin; do PATH=$PATH:$runtime; done
if [[ $tier != fast ]]; then # link the controller and the plugin once for all packages
  export DISTLOCK_TEST_PROGRAMS=$PWD/bin/test-programs
  go build -ldflags='-s -w' -o "$DISTLOCK_TEST_PROGRAMS/manager" .
  go build -ldflags='-s -w' -o "$DISTLOCK_TEST_PROGRAMS/" ./cmd/kubectl-distlock
fi

# The packages of the main module that the fast tier leaves to the integration tier: the plugin and the test tools.
not_fast='/distlock/(cmd|hack|internal/testing)(/|$)'
tested() { go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "$@"; }

# shellcheck disable=SC2086 # one argument per package
case $tier in
fast)
  flags=(-skip='_Slow$' "${flags[@]}")
  packages=$(tested ./controllers ./lock ./... | grep -Ev "$not_fast") # the slowest first
  run . $packages
  ;;
integration)
  flags=(-skip='_Slow$' "${flags[@]}")
  packages=$(tested ./... | grep -E "$not_fast")
  run . $packages
  run test ./integration/...
  ;;
compat)
  flags=(-skip= "${flags[@]}")
  run test ./integration/policy ./integration/jobs
  ;;
all)
  # make faults, make recovery, make e2e and make test-ecosystem run the other suites.
  flags=(-skip='TestLinearizability_UnderAllFaults|TestBusySemaphore_' "${flags[@]}")
  slowest=(./e2e/upgrade ./chaos/restart ./integration/tenants ./chaos/adoption ./integration/jobs ./chaos/fleet) # they start first
  suites=$(go list -C test "${slowest[@]}" ./... | grep -v -e '/e2e/containers$' -e '/ecosystem' -e '/chaos/recovery$')
  # gotestsum reports any other output as an error.
  output=$(hack/oldest-client-go.sh 2>&1) || { echo "$output" >&2; failed=1; }
  compile # real-time tests miss their leases while the compiler occupies every core
  if [[ -n ${RACE:-} ]]; then
    # The simulator runs one goroutine at a time, so the race detector would only slow it down.
    simulator=controllers/internal/simulation
    packages=$(tested ./controllers ./lock ./cmd/... ./... | grep -v "/$simulator$")
    CGO_ENABLED=1 run . -race -p=2 $packages
    run . ./$simulator
  else
    run . ./...
  fi
  run test $suites
  run examples ./...
  run hack/deploy ./...
  ;;
*)
  echo "test.sh: unknown tier \"$tier\": use fast, integration, all or compat" >&2
  exit 2
  ;;
esac
exit $failed
