# The state of a Job.

podOf(job): job.spec.template
isSuspended(job): job.spec.?suspend.orValue(false)
replacementPolicyOf(job): job.spec.?podReplacementPolicy.orValue('')
hasStartTime(job): job.?status.?startTime.hasValue()

# A Job with these labels is tracked by DistLock, or belongs to a JobSet, whose controller manages spec.suspend.
jobUIDKeys: "['batch.kubernetes.io/controller-uid', 'controller-uid']"
jobSetKey: "'jobset.sigs.k8s.io/jobset-name'"

mayHaveStarted(job): |
  !isSuspended(job) || hasStartTime(job) || hasAnnotation(podOf(job), tokenKey)

isFinished(job): |
  isShort(conditionsOf(job))
  && conditionsOf(job).exists(condition, condition.type in ['Complete', 'Failed'] && condition.status == 'True')

# The annotation distlock.dev/rejected also says why a Job is held back. Its value is empty once that Job has been resumed.
rejectedKey: "'distlock.dev/rejected'"
isHeldBack(job): annotation(job, rejectedKey).startsWith(heldBackPrefix)
meansHeldBackOrResumed(value): value.matches(heldBackPattern)
