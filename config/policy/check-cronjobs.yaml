# Validates the CronJob-specific fields of a request. distlock-check-request validates the rest.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-check-cronjobs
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
  - name: not-being-deleted
    expression: "!has(object.metadata.deletionTimestamp)"
  - name: annotated
    expression: >
      'distlock.dev/lock' in object.metadata.?annotations.orValue({})
      || 'distlock.dev/lock' in object.spec.jobTemplate.?metadata.?annotations.orValue({})
  variables:
  - name: copied
    expression: object.metadata.?annotations.orValue({}).filter(k, k.startsWith('distlock.dev/'))
  validations:
  # Replace deletes the waiting Job at each scheduled time, so the CronJob could starve.
  - expression: object.spec.?concurrencyPolicy.orValue('Allow') != 'Replace'
    message: >-
      spec.concurrencyPolicy: Replace would delete a waiting Job whenever the next run is due; with distlock.dev/lock, use
      Forbid (skip runs while a Job is waiting or running) or Allow (queue every run). To replace older runs without losing
      their queue position, use Allow with distlock.dev/supersede: GROUP, and optionally distlock.dev/supersede-running: "true"
    reason: Forbidden
  # A later mutation can undo the gate's copy.
  - expression: >
      variables.copied.all(k, object.spec.jobTemplate.?metadata.?annotations[?k] == object.metadata.annotations[?k]
        || object.spec.jobTemplate.spec.template.?metadata.?annotations[?('cronjob.' + k)] == object.metadata.annotations[?k])
    message: >-
      spec.jobTemplate.spec.template.metadata.annotations: must have the gate's copy of the distlock.dev/ annotations in
      metadata.annotations. Check that this namespace is in the scope of DistLock and that no other webhook or policy removes the copy. If
      DistLock was just installed, retry
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-check-cronjobs
spec:
  policyName: distlock-check-cronjobs
  validationActions: [Deny]
