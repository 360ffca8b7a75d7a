# Generated from policies/guard/job-status.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-job-status
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [jobs/status]
  matchConditions:
  - name: gated
    expression: |-
      object.?metadata.?labels[?"distlock.dev/gated"].hasValue()
      || oldObject != null && oldObject.?metadata.?labels[?"distlock.dev/gated"].hasValue()
  - name: unfinished-and-metadata-changes
    expression: |-
      (
          object.metadata.?annotations != oldObject.metadata.?annotations
          || object.metadata.?labels != oldObject.metadata.?labels)
      && !(
          oldObject.?status.?conditions.orValue([]).size() <= 1024
          && oldObject.?status.?conditions.orValue([]).exists(
              condition, condition.type in ["Complete", "Failed"] && condition.status == "True"))
  variables:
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
  - name: changedFields
    expression: |-
      [
        {
          "path": dyn("metadata.annotations"), "before": dyn(oldObject.?metadata.?annotations.orValue({})),
          "after": dyn(object.?metadata.?annotations.orValue({}))},
        {
          "path": dyn("metadata.labels"), "before": dyn(oldObject.?metadata.?labels.orValue({})),
          "after": dyn(object.?metadata.?labels.orValue({}))}].map(
        update,
        (
          (update.before == update.after)
          ? []
          : (
              (
                (update.before.size() <= 256 && update.after.size() <= 256)
                ? dyn(update.before.map(key, key) + update.after.filter(key, !(key in update.before)))
                : dyn(variables.knownKeys)).filter(key, update.before[?key] != update.after[?key]))).filter(
          key,
          key.startsWith("distlock.dev/")
          || key
            in [
                "gate.distlock.dev/resumed-at", "gate.distlock.dev/own-once", "kueue.x-k8s.io/queue-name",
                "jobset.sigs.k8s.io/jobset-name"]).map(key, update.path + "[" + key + "]"))
  validations:
  - expression: |-
      variables.changedFields.all(fields, fields.size() == 0)
    messageExpression: |-
      variables.changedFields.filter(fields, fields.size() > 0).map(fields, fields.join(", ")).join(", ")
      + ": cannot be changed while the Job is waiting or running; recreate the Job"
      + (
          ", after deleting it and its pods: kubectl delete -n "
          + request.namespace
          + " job "
          + request.name
          + " --cascade=foreground")
    reason: Forbidden
  - expression: |-
      !(
        (
            (oldObject.?metadata.?annotations[?"cronjob.kubernetes.io/instantiate"].orValue("") == "manual")
            ? oldObject.?metadata.?annotations[?"batch.kubernetes.io/cronjob-scheduled-timestamp"].orValue("")
            : "")
        != (
            (object.?metadata.?annotations[?"cronjob.kubernetes.io/instantiate"].orValue("") == "manual")
            ? object.?metadata.?annotations[?"batch.kubernetes.io/cronjob-scheduled-timestamp"].orValue("")
            : ""))
    message: >-
      metadata.annotations[batch.kubernetes.io/cronjob-scheduled-timestamp]: makes a manual run the rerun of that time, so neither it nor cronjob.kubernetes.io/instantiate can be changed while the Job is waiting or running; recreate the Job
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-job-status
spec:
  policyName: distlock-guard-job-status
  validationActions: [Deny]
  matchResources:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - {key: distlock.dev/gated, operator: Exists}
