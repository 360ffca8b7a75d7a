# A Binding can set a pod's annotations and labels without passing the policies for pods.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-bindings
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [bindings, pods/binding]
  matchConditions:
  - name: has-metadata
    expression: has(object.metadata.annotations) || has(object.metadata.labels)
  variables:
  - name: refused
    expression: >
      [object.metadata.?annotations, object.metadata.?labels].map(m, m.orValue({}).filter(k, k.startsWith('distlock.dev/')
        || k in ['batch.kubernetes.io/controller-uid', 'controller-uid']))
  validations:
  - expression: variables.refused.all(r, r.size() == 0)
    messageExpression: >
      'metadata: a Binding must not set ' + variables.refused.filter(r, r.size() > 0).map(r, r.join(', ')).join(', ')
      + ' on a pod, because DistLock uses it to track gated pods; remove it'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-bindings
spec:
  policyName: distlock-guard-bindings
  validationActions: [Deny]
