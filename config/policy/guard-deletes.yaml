# Restricts the controller's permission to delete Jobs to skipped and superseded runs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-deletes
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [jobs]
  matchConditions:
  - name: the-controller
    expression: request.userInfo.username == 'system:serviceaccount:distlock-system:distlock-controller-manager'
  validations:
  - expression: >
      (oldObject.metadata.?annotations['distlock.dev/if-held'].orValue('') == 'Skip'
        || ['distlock.dev/once', 'distlock.dev/supersede'].exists(k, k in oldObject.metadata.?annotations.orValue({})))
      && oldObject.spec.?suspend.orValue(false) && !has(oldObject.status.startTime)
      && !('distlock.dev/fencing-token' in oldObject.spec.template.?metadata.?annotations.orValue({}))
    message: >-
      DistLock deletes only Jobs that have distlock.dev/if-held Skip, once or supersede, and have never held their lock
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-deletes
spec:
  policyName: distlock-guard-deletes
  validationActions: [Deny]
