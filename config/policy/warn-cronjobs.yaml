# Warns when runs of a CronJob are not protected by its lock, or an option has no effect on them.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-warn-cronjobs
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [cronjobs]
  matchConditions:
  - name: annotated
    expression: >
      (oldObject == null ? [object] : [object, oldObject]).exists(o, 'distlock.dev/lock' in o.spec.jobTemplate.?metadata.?annotations.orValue({}))
  variables:
  - name: lock
    expression: object.spec.jobTemplate.?metadata.?annotations[?'distlock.dev/lock'].orValue('')
  - name: locksBefore
    expression: oldObject.spec.jobTemplate.?metadata.?annotations[?'distlock.dev/lock'].orValue('').split(',').map(l, l.trim())
  validations:
  # Admission cannot distinguish removing the annotation from moving it to spec.jobTemplate, which already has a copy.
  - expression: "variables.lock != '' || oldObject == null || !('distlock.dev/lock' in oldObject.metadata.?annotations.orValue({}))"
    message: >-
      metadata.annotations[distlock.dev/lock] was removed, along with its copy in spec.jobTemplate, so later runs are not
      locked. If you meant to move it to spec.jobTemplate, apply again
  - expression: >
      variables.lock == '' || oldObject == null || oldObject.?status.?active.orValue([]).size() == 0
      || variables.lock.split(',').all(l, l.trim() in variables.locksBefore)
    messageExpression: >
      'status.active: Job ' + oldObject.status.active[0].name + ' was created before this change and can overlap holders of DistLock '
      + strings.quote(variables.lock) + '; wait for the active Jobs to finish, or delete them'
  - expression: >
      has(object.metadata.deletionTimestamp)
      || object.spec.jobTemplate.spec.template.?metadata.?annotations[?'cronjob.distlock.dev/lock'].orValue('') == variables.lock
    message: >-
      spec.jobTemplate.spec.template: the gate did not update its copy of the request, so a run triggered from a dashboard
      can start unlocked; apply again when the DistLock installation or upgrade has finished
  - expression: >
      object.spec.?concurrencyPolicy.orValue('') != 'Forbid' || !('distlock.dev/supersede' in object.spec.jobTemplate.?metadata.?annotations.orValue({}))
    message: >-
      spec.concurrencyPolicy: Forbid creates no run while one is waiting, so distlock.dev/supersede has no effect between
      scheduled runs; use Allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-warn-cronjobs
spec:
  policyName: distlock-warn-cronjobs
  validationActions: [Warn]
