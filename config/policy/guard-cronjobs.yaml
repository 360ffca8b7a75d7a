# Generated from policies/guard/cronjobs.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-cronjobs
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [cronjobs/status]
  matchConditions:
  - name: annotations-change
    expression: |-
      object.metadata.?annotations != oldObject.metadata.?annotations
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
  - name: before
    expression: |-
      oldObject.?metadata.?annotations.orValue({})
  - name: after
    expression: |-
      object.?metadata.?annotations.orValue({})
  validations:
  - expression: |-
      [variables.before, variables.after].all(
        annotations,
        (
          (annotations.size() <= 256) ? dyn(annotations) : dyn(variables.knownKeys.filter(key, key in annotations))).all(
          key, !key.startsWith("distlock.dev/") || variables.before[?key] == variables.after[?key]))
    message: >-
      metadata.annotations: the distlock.dev/ annotations cannot be changed through cronjobs/status, which would not reach spec.jobTemplate; change them on the CronJob itself
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-cronjobs
spec:
  policyName: distlock-guard-cronjobs
  validationActions: [Deny]
