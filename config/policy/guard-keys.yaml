# Generated from policies/guard/keys.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-keys
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [distlock.dev]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [distlocks]
  matchConditions:
  - name: the-controller
    expression: |-
      request.userInfo.username == "system:serviceaccount:distlock-system:distlock-controller-manager"
  variables:
  - name: metadata
    expression: |-
      (request.operation == "CREATE") ? object.metadata : oldObject.metadata
  validations:
  - expression: |-
      variables.metadata.?ownerReferences.orValue([]).exists(
        owner,
        owner.apiVersion.startsWith("distlock.dev/")
        && owner.kind == "DistLock"
        && owner.?controller.orValue(false)
        && variables.metadata.name.startsWith(owner.name + ".")
        && !variables.metadata.name.substring(size(owner.name) + 1).contains("."))
    message: >-
      DistLock creates, updates and deletes only per-key locks, which are owned by a lock with spec.perKey
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-keys
spec:
  policyName: distlock-guard-keys
  validationActions: [Deny]
