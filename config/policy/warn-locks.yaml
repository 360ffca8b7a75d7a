# A new lock derives its tokens from its resourceVersion. Warns when a deleted lock's token is above that: it was raised,
# inherited from a raised parent, or shared with a raised lock in a multi-lock acquisition.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-warn-locks
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [distlock.dev]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [distlocks]
  matchConditions:
  # The controller saves a key's token in the parent before it deletes the key.
  - name: not-the-controller
    expression: request.userInfo.username != 'system:serviceaccount:distlock-system:distlock-controller-manager'
  - name: issues-its-own-tokens
    expression: "!dyn(oldObject).?spec.?hub.hasValue()"
  variables:
  - name: token
    expression: int(dyn(oldObject).?status.?fencingToken.orValue(0))
  - name: parents
    expression: dyn(oldObject).metadata.?ownerReferences.orValue([]).filter(o, o.kind == 'DistLock' && o.?controller.orValue(false))
  validations:
  - expression: variables.token <= int(dyn(oldObject).metadata.resourceVersion)
    messageExpression: >
      'status.fencingToken: ' + string(variables.token) + ' is lost with this lock, and a new lock with the same name can issue'
      + ' lower tokens; before it is used again, '
      + (variables.parents.size() > 0 ? 'run: kubectl distlock raise ' + string(variables.parents[0].name)
        : 'recreate it and run: kubectl distlock raise ' + oldObject.metadata.name)
      + ' -n ' + request.namespace + ' --to ' + string(variables.token)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-warn-locks
spec:
  policyName: distlock-warn-locks
  validationActions: [Warn]
