# Holds a DistLock from the start of a pipeline to its end. Each job needs kubectl-distlock and a kubeconfig, and a job that
# needs the lock extends .distlock. See docs/scripts/pipelines.md for the variables.
#
# It needs more runner slots than waiting pipelines, because each waiting pipeline occupies one. If one job can do the work,
# use `kubectl-distlock run` instead.
#
# A canceled pipeline starts no further job, so its hold ends DISTLOCK_TTL after its last job has stopped. Releasing in
# after_script would be unsafe, because other jobs can still be running.

distlock-acquire:
  stage: .pre
  variables:
    GIT_STRATEGY: none
  script:
  - >-
    kubectl-distlock acquire --namespace="${DISTLOCK_NAMESPACE:-}" --for="${DISTLOCK_TTL:-10m}" --wait="${DISTLOCK_WAIT:-0s}"
    --reason="${DISTLOCK_REASON:-}" -- "${DISTLOCK_LOCK:?set it to the name of the lock}" >distlock.sh
  - sed -n 's/^export \(.*=..*\)/\1/p' distlock.sh >distlock.env
  artifacts:
    reports:
      dotenv: distlock.env

.distlock:
  before_script:
  # This fails unless the pipeline still holds the lock.
  - kubectl-distlock extend --for="${DISTLOCK_TTL:-10m}" -- "${DISTLOCK_CLAIM:?add distlock-acquire to needs or dependencies}"
  # This variable identifies the job's processes.
  - export DISTLOCK_JOB="$$/$DISTLOCK_CLAIM"
  # This extends the hold in the background, and stops the job before the hold ends. It prints a line once it is running.
  # The subshell hides it from the job's `wait` and `$!`.
  - >-
    test -n "$(kubectl-distlock extend --for="${DISTLOCK_TTL:-10m}" --while-pid=$$ --stop-script="DISTLOCK_JOB=$DISTLOCK_JOB"
    -- "$DISTLOCK_CLAIM" </dev/null &)"

distlock-release:
  stage: .post
  when: always
  dependencies: [distlock-acquire]
  variables:
    GIT_STRATEGY: none
  script:
  # This fails unless the pipeline has held the lock throughout.
  - |
    if [ -n "${DISTLOCK_CLAIM:-}" ]; then
      kubectl-distlock release -- "$DISTLOCK_CLAIM"
    fi
