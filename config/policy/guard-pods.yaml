# Protects the labels by which the controller tracks gated pods, and the annotation with their token.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-pods
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [pods, pods/status]
  matchConditions:
  - name: gated
    expression: > # generated: gated
      [dyn(object), dyn(oldObject)].exists(o, o != null && o.metadata.?labels[?'distlock.dev/gated'].hasValue())
  - name: not-the-controller
    expression: > # generated: not-the-controller
      request.userInfo.username != 'system:serviceaccount:distlock-system:distlock-controller-manager'
  - name: may-be-rejected # skips routine updates
    expression: >
      object.metadata.?annotations != oldObject.metadata.?annotations || object.metadata.?labels != oldObject.metadata.?labels
      || oldObject.metadata.?annotations[?'gate.distlock.dev/retry-interrupted'].orValue('BestEffort') != 'BestEffort'
  variables:
  - name: maps
    expression: >
      [{'at': dyn('metadata.annotations'),
        'old': dyn(oldObject.metadata.?annotations.orValue({})), 'new': dyn(object.metadata.?annotations.orValue({}))},
       {'at': dyn('metadata.labels'),
        'old': dyn(oldObject.metadata.?labels.orValue({})), 'new': dyn(object.metadata.?labels.orValue({}))}]
  - name: changed
    expression: >
      variables.maps.map(m, (m.old.map(k, k) + m.new.filter(k, !(k in m.old)))
        .filter(k, k.startsWith('distlock.dev/') || k in ['batch.kubernetes.io/controller-uid', 'controller-uid'])
        .filter(k, m.old[?k] != m.new[?k])
        .map(k, m.at + '[' + k + ']'))
  - name: interrupted
    expression: > # generated: interrupted
      object.?status.?phase.orValue('') == 'Succeeded' && oldObject != null && oldObject.?status.?phase.orValue('') != 'Succeeded'
      && oldObject.metadata.?annotations[?'gate.distlock.dev/retry-interrupted'].optMap(retry,
        retry != 'ByKubelet' && has(oldObject.metadata.deletionTimestamp)
        || retry != 'BestEffort' && object.status.?conditions.orValue([]).exists(c,
          c.type == 'DisruptionTarget' && c.status == 'True' && c.?reason.orValue('') == 'TerminationByKubelet')).orValue(false)
  validations:
  - expression: "!variables.interrupted || oldObject.metadata.annotations['gate.distlock.dev/retry-interrupted'] == 'BestEffort'"
    message: >-
      status.phase: an interrupted pod with run-once work must not succeed, and the DistLock gate did not mark it as Failed;
      check that the DistLock controller is running
    reason: Forbidden
  - expression: variables.changed.all(c, c.size() == 0)
    messageExpression: >
      variables.changed.filter(c, c.size() > 0).map(c, c.join(', ')).join(', ')
      + ': cannot be changed, because DistLock uses it to track gated pods; to stop the pod, delete it'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-pods
spec:
  policyName: distlock-guard-pods
  validationActions: [Deny]
  matchResources:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - {key: distlock.dev/gated, operator: Exists}
