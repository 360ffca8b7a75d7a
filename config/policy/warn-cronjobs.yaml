# Generated from policies/warn/cronjobs.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-warn-cronjobs
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [cronjobs]
  matchConditions:
  - name: annotated
    expression: |-
      object.?metadata.?annotations[?"distlock.dev/lock"].hasValue()
      || object.spec.jobTemplate.?metadata.?annotations[?"distlock.dev/lock"].hasValue()
      || oldObject != null
        && (
            oldObject.?metadata.?annotations[?"distlock.dev/lock"].hasValue()
            || oldObject.spec.jobTemplate.?metadata.?annotations[?"distlock.dev/lock"].hasValue())
  variables:
  - name: own
    expression: |-
      object.metadata.?annotations.orValue({})
  - name: jobs
    expression: |-
      object.spec.jobTemplate.?metadata.?annotations.orValue({})
  - name: knownKeys
    expression: |-
      [
        "distlock.dev/lock", "distlock.dev/mode", "distlock.dev/permits", "distlock.dev/ahead", "distlock.dev/wait-timeout",
        "distlock.dev/if-held", "distlock.dev/once", "distlock.dev/supersede", "distlock.dev/supersede-running",
        "distlock.dev/if-outdated", "distlock.dev/during-pause", "cronjob.distlock.dev/lock", "cronjob.distlock.dev/mode",
        "cronjob.distlock.dev/permits", "cronjob.distlock.dev/ahead", "cronjob.distlock.dev/wait-timeout",
        "cronjob.distlock.dev/if-held", "cronjob.distlock.dev/once", "cronjob.distlock.dev/supersede",
        "cronjob.distlock.dev/supersede-running", "cronjob.distlock.dev/if-outdated", "cronjob.distlock.dev/during-pause",
        "cronjob.distlock.dev/overrides.lock", "cronjob.distlock.dev/overrides.mode",
        "cronjob.distlock.dev/overrides.permits", "cronjob.distlock.dev/overrides.ahead",
        "cronjob.distlock.dev/overrides.wait-timeout", "cronjob.distlock.dev/overrides.if-held",
        "cronjob.distlock.dev/overrides.once", "cronjob.distlock.dev/overrides.supersede",
        "cronjob.distlock.dev/overrides.supersede-running", "cronjob.distlock.dev/overrides.if-outdated",
        "cronjob.distlock.dev/overrides.during-pause", "distlock.dev/gated", "distlock.dev/fencing-token",
        "distlock.dev/slot", "distlock.dev/queued-at", "distlock.dev/queue-order", "distlock.dev/sequence",
        "distlock.dev/rejected", "distlock.dev/revoked-token", "gate.distlock.dev/retry-interrupted",
        "gate.distlock.dev/bypasses-kueue", "gate.distlock.dev/waiting", "gate.distlock.dev/max-hold-exceeded",
        "gate.distlock.dev/yielded", "gate.distlock.dev/first-granted", "gate.distlock.dev/yield-cause",
        "gate.distlock.dev/outdated", "gate.distlock.dev/lost-pod", "gate.distlock.dev/earlier-pods",
        "gate.distlock.dev/touched", "gate.distlock.dev/helm-hook", "gate.distlock.dev/resumed-at",
        "gate.distlock.dev/own-once", "gate.distlock.dev/scheduled-time", "gate.distlock.dev/applied",
        "gate.distlock.dev/overridden", "gate.distlock.dev/promoted", "gate.distlock.dev/queue",
        "gate.distlock.dev/replaced-lock", "gate.distlock.dev/respelled", "gate.distlock.dev/suspension-ignored",
        "batch.kubernetes.io/controller-uid", "controller-uid", "cronjob.kubernetes.io/instantiate",
        "jobset.sigs.k8s.io/jobset-name", "kueue.x-k8s.io/max-exec-time-seconds", "kueue.x-k8s.io/priority-class",
        "kueue.x-k8s.io/queue-name"]
  - name: ownKeys
    expression: |-
      (variables.own.size() <= 256) ? dyn(variables.own) : dyn(variables.knownKeys.filter(key, key in variables.own))
  - name: jobKeys
    expression: |-
      (variables.jobs.size() <= 256) ? dyn(variables.jobs) : dyn(variables.knownKeys.filter(key, key in variables.jobs))
  - name: lock
    expression: |-
      variables.own[?"distlock.dev/lock"].or(variables.jobs[?"distlock.dev/lock"]).orValue("")
  - name: locksBefore
    expression: |-
      oldObject.?metadata.?annotations.orValue({})[?"distlock.dev/lock"].or(
        oldObject.spec.jobTemplate.?metadata.?annotations.orValue({})[?"distlock.dev/lock"]).orValue("").split(",", 8 + 1).map(name, name.trim())
  - name: conflicts
    expression: |-
      variables.ownKeys.filter(
        k, k.startsWith("distlock.dev/") && k in variables.jobs && variables.jobs[k] != variables.own[k])
  - name: leftBehind
    expression: |-
      (oldObject == null)
      ? []
      : (
          variables.jobKeys.filter(
            k,
            k.startsWith("distlock.dev/")
            && !(k in variables.own)
            && oldObject.metadata.?annotations[?k].hasValue()
            && oldObject.spec.jobTemplate.?metadata.?annotations[?k] == variables.jobs[?k]))
  validations:
  - expression: |-
      variables.lock != ""
      || oldObject == null
      || has(object.metadata.deletionTimestamp)
      || request.options.?fieldManager.orValue("") in ["kubectl-annotate", "kubectl-edit", "kubectl-patch"]
    messageExpression: |-
      "metadata.annotations[distlock.dev/lock]: was removed, so later runs no longer acquire DistLock "
      + strings.quote(string(variables.locksBefore.join(",")))
      + "; to keep the lock, add the annotation to the manifest"
  - expression: |-
      variables.conflicts.size() == 0
    messageExpression: |-
      "spec.jobTemplate.metadata.annotations["
      + variables.conflicts[0]
      + "]: is ignored, because metadata.annotations has a different value; remove it"
  - expression: |-
      variables.leftBehind.size() == 0
    messageExpression: |-
      "metadata.annotations["
      + variables.leftBehind[0]
      + "] was removed, but spec.jobTemplate.metadata.annotations still has it, so it"
      + " applies to later runs; if it should not, remove it there too"
  - expression: |-
      variables.lock == ""
      || oldObject == null
      || oldObject.?status.?active.orValue([]).size() == 0
      || variables.lock.split(",", 8 + 1).map(name, name.trim()).all(lock, lock in variables.locksBefore)
    messageExpression: |-
      "status.active: Job "
      + oldObject.status.active[0].name
      + " was created before this change and can overlap holders of DistLock "
      + strings.quote(variables.lock)
      + "; wait for the active Jobs to finish, or delete them with --cascade=foreground, which waits for their pods"
      + "; a run whose lock does not exist fails by itself"
  - expression: |-
      has(object.metadata.deletionTimestamp)
      || object.spec.jobTemplate.spec.template.?metadata.?annotations[?"cronjob.distlock.dev/lock"].orValue("")
        == variables.lock
    message: >-
      spec.jobTemplate.spec.template: the gate did not update its copy of the request, so a run triggered from a dashboard can start without its lock; apply again with --server-side when the DistLock installation or upgrade has finished
  - expression: |-
      object.spec.?concurrencyPolicy.orValue("") != "Forbid"
      || !([variables.own, variables.jobs].exists(m, "distlock.dev/supersede" in m))
    message: >-
      spec.concurrencyPolicy: Forbid creates no run while one is waiting, so distlock.dev/supersede has no effect between scheduled runs; use Allow
  - expression: |-
      variables.lock == ""
      || oldObject == null
      || oldObject.?status.?active.orValue([]).size() == 0
      || !object.spec.?suspend.orValue(false)
      || oldObject.spec.?suspend.orValue(false)
    messageExpression: |-
      "spec.suspend: does not stop active runs, such as Job "
      + oldObject.status.active[0].name
      + ". A run that is waiting for its"
      + " lock will still start, unless it has distlock.dev/if-outdated: Fail, or you hold it back with kubectl distlock pause job/NAME."
      + " To list the runs: kubectl distlock describe -n "
      + request.namespace
      + " cronjob/"
      + request.name
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-warn-cronjobs
spec:
  policyName: distlock-warn-cronjobs
  validationActions: [Warn]
