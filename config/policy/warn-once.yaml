# Warns when the only evidence that run-once work has succeeded can disappear before the controller sees it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-warn-once
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [cronjobs]
    - apiGroups: [distlock.dev]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [lockclaims]
  validations:
  - expression: >
      request.operation == 'DELETE' || dyn(object).spec.?successfulJobsHistoryLimit.orValue(3) > 0
      || !('distlock.dev/once' in dyn(object).spec.jobTemplate.?metadata.?annotations.orValue({}))
    message: >-
      spec.successfulJobsHistoryLimit: 0 deletes a Job as soon as it succeeds, so with distlock.dev/once a tick can run twice
      if the DistLock controller is unavailable at that moment; set it to 1 or more
  - expression: >
      request.operation != 'DELETE' || !has(dyn(oldObject).spec.once)
      || oldObject.metadata.?annotations[?'distlock.dev/done'].orValue('') != 'true'
      || !dyn(oldObject).?status.?conditions.orValue([]).exists(c, c.type == 'Granted' && c.reason in ['Granted', 'Revoked'])
    messageExpression: >
      'spec.once: ' + string(dyn(oldObject).spec.once) + ' may not be recorded yet, and can run again if no DistLock controller is'
      + ' running; after setting distlock.dev/done, run kubectl wait --for=condition=Granted=false before deleting a LockClaim'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-warn-once
spec:
  policyName: distlock-warn-once
  validationActions: [Warn]
