# Retired: only schedulers can create Bindings. This version matches nothing. It replaces the earlier one, which kubectl apply
# would otherwise leave in effect.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-bindings
spec:
  failurePolicy: Ignore
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [retired.distlock.dev]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [nothing]
  validations:
  - expression: "true"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-bindings
spec:
  policyName: distlock-guard-bindings
  validationActions: [Deny]
