# Generated from policies/warn/locks.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-warn-locks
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
  - name: not-the-controller
    expression: |-
      request.userInfo.username != "system:serviceaccount:distlock-system:distlock-controller-manager"
  variables:
  - name: losesTokens
    expression: |-
      request.operation == "DELETE" && !dyn(oldObject).?spec.?hub.hasValue()
  - name: hasKeys
    expression: |-
      dyn(oldObject).?spec.?perKey.orValue(false)
  - name: token
    expression: |-
      int(dyn(oldObject).?status.?fencingToken.orValue(0))
  - name: parents
    expression: |-
      dyn(oldObject).metadata.?ownerReferences.orValue([]).filter(
        owner, owner.kind == "DistLock" && owner.?controller.orValue(false))
  validations:
  - expression: |-
      !variables.losesTokens || !variables.hasKeys
    messageExpression: |-
      "spec.perKey: deleting this lock also deletes its keys; if one was raised, or acquired together with a raised lock, recreate"
      + " this lock and run kubectl distlock raise "
      + oldObject.metadata.name
      + " -n "
      + request.namespace
      + " before a key is used again"
  - expression: |-
      !variables.losesTokens || !variables.hasKeys || dyn(oldObject).?spec.?remember.orValue(0) == 0
    message: >-
      spec.remember: deleting this lock discards the run-once records of its keys, so their work can run again; if a deployment tool recreates the lock, configure it to keep the lock
  - expression: |-
      request.operation != "UPDATE" || !variables.hasKeys || dyn(object).?spec.?hub.?name == dyn(oldObject).?spec.?hub.?name
    messageExpression: |-
      "spec.hub: a key of this lock moves only when it is free, and until then it does not exclude holders in the destination;"
      + " check with kubectl get distlocks -n "
      + request.namespace
      + " that no key is held before you use the keys there"
  - expression: |-
      request.operation != "UPDATE"
      || dyn(object).?spec.?leaseDurationSeconds == dyn(oldObject).?spec.?leaseDurationSeconds
      || !(dyn(oldObject).?status.?holders.orValue([]).exists(h, has(h.leaseDurationSeconds)))
    message: >-
      spec.leaseDurationSeconds: current holders and waiters keep their leases; to apply the change to a leader and its standbys, restart their pods
  - expression: |-
      !variables.losesTokens || variables.token <= int(dyn(oldObject).metadata.resourceVersion)
    messageExpression: |-
      "status.fencingToken: deleting this lock discards its token "
      + string(variables.token)
      + ", and a new lock with the same"
      + " name can issue lower tokens; before it is used again, "
      + (
          (variables.parents.size() > 0)
          ? ("run: kubectl distlock raise " + string(variables.parents[0].name))
          : ("recreate it and run: kubectl distlock raise " + oldObject.metadata.name))
      + " -n "
      + request.namespace
      + " --to "
      + string(variables.token)
  - expression: |-
      !variables.losesTokens || dyn(oldObject).?status.?done.orValue([]).size() == 0
    messageExpression: |-
      "status.done: deleting this lock discards its run-once records, so work such as "
      + strings.quote(string(dyn(oldObject).status.done[dyn(oldObject).status.done.size() - 1]))
      + " can run again; if a deployment tool recreates the lock, configure it to keep the lock"
  - expression: |-
      request.operation == "DELETE"
      || dyn(object).?spec.?maxHoldPolicy.orValue("") != "Fail"
      || dyn(object).?spec.?maxHoldSeconds.hasValue()
      || dyn(object).?spec.?startTimeoutSeconds.orValue(0) > 0
      || dyn(object).?spec.?hub.hasValue()
    message: "spec.maxHoldPolicy: has no effect without spec.maxHoldSeconds or spec.startTimeoutSeconds; set a limit, or remove the policy"
  - expression: |-
      request.operation == "DELETE"
      || dyn(object).metadata.?annotations[?"distlock.dev/alert-after"].optMap(
          after,
          after == "never"
          || after.matches("[1-9]")
            && after.matches(
                "^([0-9]{1,3}(?:[.][0-9]{1,3})?d)?([0-9]{1,5}(?:[.][0-9]{1,3})?h)?([0-9]{1,6}(?:[.][0-9]{1,3})?m)?([0-9]{1,9}(?:[.][0-9]{1,3})?s)?([0-9]{1,9}ms)?$")).orValue(true)
    messageExpression: |-
      "metadata.annotations[distlock.dev/alert-after]: "
      + strings.quote(string(dyn(object).metadata.annotations["distlock.dev/alert-after"]))
      + " is ignored; use a positive duration, such as 48h or 7d, or never"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-warn-locks
spec:
  policyName: distlock-warn-locks
  validationActions: [Warn]
