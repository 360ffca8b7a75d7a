#!/usr/bin/env bash
# test.sh TIER [FLAG...]: runs go test -json on the packages of a tier, across modules.
# test.sh compile: fills the build cache for every tier.
# The Makefile provides the control plane and formats the output with gotestsum.
# shellcheck disable=SC2046 # one argument per package
set -euo pipefail
cd "$(dirname "$0")/.."

tier=${1:?name a tier, such as unit or fast}
shift
user_flags=("$@")
failed=0

race=${RACE:-0}
if [[ $race != [01] ]]; then
  echo "test.sh: RACE is \"$race\": use 1 to detect data races, or 0" >&2
  exit 2
fi

# Patterns of test names.
slow='_Slow$'
weekly='_Weekly$'
fault_tests='TestLinearizability_UnderAllFaults|TestBusySemaphore_' # make faults runs them
# make test-unit leaves these to make test: random schedules and workloads, and scenarios that measure cost.
long_simulations='^Test(RandomSchedules_|OptionPairs_Random|SteadyWorkload_|Diagnosis_Random|LargeSemaphore_|RequestCount_(Jobs|Clients)|Startup_RequestCount)'
same_with_both_gates='^TestUpgrade_BusySemaphore'

# Patterns of import paths.
simulator='/controllers/internal/simulation$'
plugin='/distlock/cmd/'
tools='/distlock/(hack|internal/testing)(/|$)'
own_target='/test/(e2e/containers|ecosystem.*|chaos/recovery|chaos/soak)$' # make e2e, test-ecosystem, recovery and soak
waiting='/test/chaos/(restart|adoption)$' # they mostly wait for Kubernetes' timers
# Each of these can occupy two cores, and has _Slow tests with leases of a few seconds. Together, they delay each other's
# renewals until holds are lost.
one_at_a_time='/distlock/(lock|controllers/integration|cmd/kubectl-distlock)$'

# run MODULE [FLAG...] PACKAGE...: the caller's flags come last, so that they take precedence.
run() {
  go test -C "$1" -json -count=1 -vet=off -timeout=30m -p=3 "${@:2}" ${user_flags[@]+"${user_flags[@]}"} || failed=1
}

# run_with_race is run for the main module, with the race detector if RACE is 1.
run_with_race() {
  if ((race)); then
    CGO_ENABLED=1 run . -race -p=2 "$@"
  else
    run . "$@"
  fi
}

# tested MODULE PATTERN...: lists the packages that have tests, in the order of the patterns. Name the slowest first.
tested() { go list -C "$1" -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "${@:2}"; }

# with_slow_tests MODULE PATTERN...: is tested for the packages that have a _Slow test.
with_slow_tests() {
  go list -C "$1" -f '{{.ImportPath}} {{.Dir}}' "${@:2}" | while read -r package dir; do
    if grep -qsE '^func Test.*_Slow\(' "$dir"/*_test.go; then echo "$package"; fi
  done
}

# without_control_plane lists the packages of the main module whose tests never start a control plane.
without_control_plane() {
  go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.TestImports}} {{.XTestImports}}{{end}}' ./... |
    grep -Ev 'internal/testing/(env|suite)[] ]' | cut -d ' ' -f 1
}

# Real-time tests miss their leases while the compiler occupies every core, so a tier compiles first.
compile() {
  for module in . test examples; do
    go list -C $module -export -test ./... >/dev/null
  done
}

compile_with_race() {
  ((!race)) || CGO_ENABLED=1 go list -race -export -test ./... >/dev/null
}

# link_programs links the controller and the plugin once for all packages.
link_programs() {
  export DISTLOCK_TEST_PROGRAMS=$PWD/bin/test-programs
  go build -ldflags='-s -w' -o "$DISTLOCK_TEST_PROGRAMS/manager" .
  go build -ldflags='-s -w' -o "$DISTLOCK_TEST_PROGRAMS/" ./cmd/kubectl-distlock
}

tier_unit() {
  # Only the simulator's _Slow tests start a control plane. A mistake can make a scenario loop forever.
  run . -timeout=5m -skip="$slow|$weekly|$long_simulations" ./controllers/internal/simulation ./lock/locktest $(without_control_plane | grep -Ev "$tools")
}

tier_fast() {
  local packages
  packages=$(tested . ./controllers/internal/simulation ./controllers/integration ./lock ./... | grep -Ev "$plugin|$tools")
  if ((!race)); then
    run . -skip="$slow|$weekly" $packages
    return
  fi
  compile_with_race
  run_with_race -skip="$slow|$weekly" $(grep -Ev "$simulator" <<<"$packages")
  # The simulator runs one goroutine at a time, so the race detector would only slow it down.
  run . -skip="$slow|$weekly" $(grep -E "$simulator" <<<"$packages")
}

tier_integration() {
  compile_with_race
  link_programs
  run_with_race -skip="$slow|$weekly" $(tested . ./cmd/...)
  run . -skip="$slow|$weekly" $(tested . ./... | grep -E "$tools")
  run test -skip="$slow|$weekly" ./integration/...
}

tier_slow() {
  local packages suites output background
  compile
  link_programs
  # gotestsum reports any other output as an error.
  output=$(hack/oldest-client-go.sh 2>&1) || { echo "$output" >&2; failed=1; }
  suites=$(tested test ./e2e/upgrade ./chaos/fleet ./... | grep -Ev "$own_target|/test/integration/")
  (
    run test -skip="$weekly" $(grep -E "$waiting" <<<"$suites")
    exit $failed
  ) &
  background=$!
  packages=$(with_slow_tests . ./controllers/internal/simulation ./lock/locktest ./hack/site ./...)
  run . -p=1 -run="$slow" $(grep -E "$one_at_a_time" <<<"$packages")
  run . -run="$slow" $(grep -Ev "$one_at_a_time" <<<"$packages")
  run test -run="$slow" $(with_slow_tests test ./integration/tenants ./integration/jobs ./integration/...)
  run test -skip="$weekly|$fault_tests" $(grep -Ev "$waiting" <<<"$suites")
  run examples -skip="$weekly" ./...
  run hack/deploy ./...
  wait $background || failed=1
}

tier_all() {
  tier_fast
  tier_integration
  tier_slow
}

# What depends on the gate, or on the version of the Job controller. In some packages, that is only a few tests.
tier_compat() {
  compile
  link_programs
  run . -skip="$slow|$weekly" ./controllers/integration ./cmd/kubectl-distlock/internal/doctor
  run . -run='^TestWaiting_|_Conformance_' ./cmd/kubectl-distlock ./controllers/internal/simulation
  run test -skip="$weekly|$same_with_both_gates" ./integration/jobs ./integration/policy ./e2e/upgrade
  run test -run='^Test(Scope_|Undeploy_WaitingJobs|Deploy_RolloutTimeout)' ./integration/tenants ./e2e/deploy
}

tier_weekly() {
  compile
  compile_with_race
  link_programs
  run_with_race -run="$slow|$weekly" $(tested . ./controllers/integration ./lock ./cmd/... ./... | grep -Ev "$simulator")
  run . -run="$weekly" $(tested . ./... | grep -E "$simulator")
  run test -timeout=60m -run="$weekly" $(tested test ./e2e/upgrade ./... | grep -Ev "$own_target")
  run examples -run="$weekly" .
}

tier_compile() {
  compile
}

if ! declare -F "tier_$tier" >/dev/null; then
  echo "test.sh: unknown tier \"$tier\": use unit, fast, integration, slow, all, compat, weekly or compile" >&2
  exit 2
fi
for runtime in "$PWD"/bin/runtimes/*/bin; do PATH=$PATH:$runtime; done
"tier_$tier"
exit $failed
