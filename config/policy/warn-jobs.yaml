# Explains why suspending or resuming a gated Job had no effect: distlock-keep-jobs has restored spec.suspend. Tools that apply
# manifests set a field manager and get no warning.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-warn-jobs
spec:
  failurePolicy: Ignore
  matchConstraints:
    objectSelector:
      matchExpressions:
      - {key: distlock.dev/gated, operator: Exists}
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [jobs]
  matchConditions:
  - name: unfinished
    expression: >
      'distlock.dev/lock' in oldObject.metadata.?annotations.orValue({})
      && !oldObject.?status.?conditions.orValue([]).exists(c, c.type in ['Complete', 'Failed'] && c.status == 'True')
  - name: not-the-controller
    expression: > # generated: not-the-controller
      request.userInfo.username != 'system:serviceaccount:distlock-system:distlock-controller-manager'
  - name: not-applied
    expression: request.options.?fieldManager.orValue('') == ''
  validations:
  - expression: >
      object.spec != oldObject.spec || object.metadata.?labels != oldObject.metadata.?labels
      || object.metadata.?annotations != oldObject.metadata.?annotations
    messageExpression: >
      'the update had no effect: the Job ' + (oldObject.spec.?suspend.orValue(false) ? 'is waiting for' : 'holds')
      + ' DistLock ' + oldObject.metadata.annotations['distlock.dev/lock'] + ', and only DistLock can resume or suspend it'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-warn-jobs
spec:
  policyName: distlock-warn-jobs
  validationActions: [Warn]
