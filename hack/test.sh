#!/usr/bin/env bash
# test.sh TIER [FLAG...]: runs go test -json on the packages of a tier, across modules.
# test.sh compile: fills the build cache for every tier.
# The Makefile provides the control plane and formats the output with gotestsum.
#
# REGROUP=1 is for running every tier on one machine. It moves tests between the tiers, and omits none:
# - The tiers fast and integration also run the _Slow tests of their packages, which then start one control plane, not two.
# - The tests without a real clock move to the tier virtual, which can run in the background at the lowest priority.
# shellcheck disable=SC2046,SC2086 # one argument per package, and none for an empty flag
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

regrouped() { [[ ${REGROUP:-0} == 1 ]]; }

# Patterns of test names.
slow='_Slow$'
weekly='_Weekly$'
fault_tests='TestLinearizability_UnderAllFaults|TestBusySemaphore_' # make faults runs them
# make test-unit leaves these to make test: random schedules and workloads, and scenarios that measure cost.
long_simulations='^Test(RandomSchedules_|OptionPairs_Random|SteadyWorkload_|Diagnosis_Random|LargeSemaphore_|RequestCount_(Jobs|Clients)|Startup_RequestCount)'
same_with_both_gates='^TestUpgrade_BusySemaphore'
real_clock='^Example|^TestCredentials_ExecPluginBlocks$' # the only such tests of locktest
left_to_other_tiers="$slow|$weekly"
if regrouped; then left_to_other_tiers=$weekly; fi

# Patterns of import paths.
simulator='/controllers/internal/simulation$'
virtual="$simulator|/lock/locktest$"
plugin='/distlock/cmd/'
subcommands='/kubectl-distlock/internal/cmd(/|$)' # their tests run together, in the tier integration
tools='/distlock/(hack|internal/testing)(/|$)'
own_target='/test/(e2e/containers|ecosystem.*|chaos/recovery|chaos/soak)$' # make e2e, test-ecosystem, recovery and soak
waiting='/test/chaos/(restart|adoption)$' # they mostly wait for Kubernetes' timers

# run MODULE [FLAG...] PACKAGE...: the caller's flags come last, so that they take precedence.
run() {
  go test -C "$1" -json ${uncached--count=1} -vet=off -timeout=30m -p=3 "${@:2}" ${user_flags[@]+"${user_flags[@]}"} || failed=1
}

# cached COMMAND...: lets Go reuse the results of unchanged packages, except in CI. Go does not know about the control plane,
# so this is only for tests that need none.
cached() {
  [[ -n ${CI:-} ]] || local uncached=
  "$@"
}

# together FUNCTION FUNCTION: runs both at once, so that one can use the CPU while the other's last test is waiting.
# It uses a pipeline, because a background job would ignore Ctrl-C.
together() {
  { ("$1" >&3; exit $failed) | ("$2"; exit $failed); } 3>&1 || failed=1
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
  cached run . -timeout=5m -skip="$slow|$weekly|$long_simulations" ./controllers/internal/simulation ./lock/locktest $(without_control_plane | grep -Ev "$tools|$subcommands")
}

fast_packages() { tested . ./controllers/integration ./lock ./... | grep -Ev "$plugin|$tools|$virtual"; }

tier_fast() {
  compile_with_race
  if regrouped; then
    run_with_race -skip="$left_to_other_tiers" $(fast_packages)
  else
    together fast_on_real_time fast_on_virtual_time
  fi
}

fast_on_real_time() {
  run_with_race -p=2 -skip="$left_to_other_tiers" $(fast_packages | grep -Fxv "$(without_control_plane)")
  cached run_with_race -p=1 -skip="$left_to_other_tiers" $(fast_packages | grep -Fx "$(without_control_plane)")
}

fast_on_virtual_time() {
  # The race detector would only slow the simulator down, because each scenario runs one goroutine at a time.
  cached run . -skip="$left_to_other_tiers" ./controllers/internal/simulation
  cached run_with_race -skip="$left_to_other_tiers" ./lock/locktest
}

tier_integration() {
  compile_with_race
  link_programs
  together integration_of_plugin integration_of_rest
}

integration_of_plugin() {
  run_with_race -p=1 -skip="$left_to_other_tiers" $(tested . ./cmd/...)
}

integration_of_rest() {
  run test -p=2 -skip="$left_to_other_tiers" $(tested test ./integration/{policy,jobs,docs,tenants,...})
  run . -p=2 -skip="$left_to_other_tiers" $(tested . ./... | grep -E "$tools")
}

tier_slow() {
  compile
  link_programs
  if regrouped; then
    run . -run="$real_clock" ./lock/locktest
  else
    check_oldest_client_go
    run . -p=2 -run="$slow" $(with_slow_tests . ./controllers/integration ./lock/locktest ./... | grep -Ev "$simulator")
    run test -run="$slow" $(with_slow_tests test ./integration/{tenants,jobs,...})
  fi
  together slow_suites slow_rest
}

suites() { tested test ./e2e/upgrade ./chaos/fleet ./e2e/clients ./... | grep -Ev "$own_target|/test/integration/"; }

slow_suites() {
  run test -skip="$weekly|$fault_tests" $(suites | grep -Ev "$waiting")
}

slow_rest() {
  run test -skip="$weekly" $(suites | grep -E "$waiting")
  run . -run="$slow" ./controllers/internal/simulation
  run examples -p=1 -skip="$weekly" ./...
  run hack/deploy ./...
}

# These have a longer timeout, because they may get little CPU time. hack/search.sh has the same.
tier_virtual() {
  cached run . -timeout=40m -skip="$slow|$weekly" ./controllers/internal/simulation
  cached run . -timeout=40m -skip="$weekly|$real_clock" ./lock/locktest
  check_oldest_client_go
}

# gotestsum reports any other output as an error.
check_oldest_client_go() {
  local output
  output=$(hack/oldest-client-go.sh 2>&1) || { echo "$output" >&2; failed=1; }
}

tier_all() {
  tier_fast
  tier_integration
  tier_slow
  if regrouped; then tier_virtual; fi
}

# What depends on the gate, or on the version of the Job controller. In some packages, that is only a few tests.
tier_compat() {
  compile
  link_programs
  together compat_of_main_module compat_of_suites
}

compat_of_suites() {
  run test -p=2 -skip="$weekly|$same_with_both_gates" ./integration/jobs ./integration/policy ./e2e/upgrade
  run test -p=2 -run='^Test(Scope_|Undeploy_WaitingJobs|Deploy_RolloutTimeout)' ./integration/tenants ./e2e/deploy
}

compat_of_main_module() {
  run . -p=1 -skip="$slow|$weekly" ./controllers/integration ./cmd/kubectl-distlock/internal/doctor
  run . -p=1 -run='^TestWaiting_|_Conformance_' ./cmd/kubectl-distlock/integration ./controllers/internal/simulation
}

tier_weekly() {
  compile
  compile_with_race
  link_programs
  run_with_race -timeout=60m -run="$slow|$weekly" $(tested . ./controllers/integration ./lock ./cmd/... ./... | grep -Ev "$simulator")
  run . -run="$weekly" $(tested . ./... | grep -E "$simulator")
  run test -timeout=60m -run="$weekly" $(tested test ./e2e/upgrade ./... | grep -Ev "$own_target")
  run examples -run="$weekly" ./...
}

tier_compile() {
  compile
}

if ! declare -F "tier_$tier" >/dev/null; then
  echo "test.sh: unknown tier \"$tier\": use unit, fast, integration, slow, virtual, all, compat, weekly or compile" >&2
  exit 2
fi
for runtime in "$PWD"/bin/runtimes/*/bin; do PATH=$PATH:$runtime; done
"tier_$tier"
exit $failed
