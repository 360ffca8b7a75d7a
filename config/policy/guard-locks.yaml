# Rejects deleting a held lock, except with its namespace, because a recreated lock would be free while the holder is running.
# To override this, delete the policy's binding.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-locks
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [distlock.dev]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [distlocks]
  variables:
  - name: holders
    expression: oldObject.?status.?holders.orValue([])
  validations:
  - expression: variables.holders.size() == 0 || has(namespaceObject.metadata.deletionTimestamp)
    messageExpression: >
      'status.holders: held by ' + variables.holders[0].owner
      + (has(variables.holders[0].ref) ? ' (' + variables.holders[0].ref.kind + ' ' + variables.holders[0].ref.name + ')' : '')
      + (variables.holders.size() > 1 ? ' and ' + string(variables.holders.size() - 1) + ' more' : '')
      + '; before deleting the lock, wait for the holders, delete their Jobs, or stop their work and then delete their LockClaims.'
      + ' If the lock is paused, run kubectl distlock resume -n ' + request.namespace + ' ' + oldObject.metadata.name
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-locks
spec:
  policyName: distlock-guard-locks
  validationActions: [Deny]
