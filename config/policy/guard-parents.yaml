# Generated from policies/guard/parents.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-parents
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [distlock.dev]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [distlocks]
  matchConditions:
  - name: not-any-controller
    expression: |-
      !request.userInfo.username.endsWith(":distlock-controller-manager")
  - name: not-an-import
    expression: |-
      request.operation == "UPDATE"
      || !(
          dyn(object).metadata.?managedFields.orValue([]).size() <= 1024
          && dyn(object).metadata.?managedFields.orValue([]).exists(
              manager,
              manager.?manager.orValue("") == "kubectl-distlock"
              && dyn(manager).?fieldsV1[?"f:metadata"][?"f:ownerReferences"].hasValue()))
  variables:
  - name: name
    expression: |-
      string(dyn(object).metadata.name)
  - name: parents
    expression: |-
      dyn(object).metadata.?ownerReferences.orValue([]).filter(
        owner,
        owner.kind == "DistLock"
        && owner.?controller.orValue(false)
        && variables.name.startsWith(owner.name + ".")
        && !variables.name.substring(size(owner.name) + 1).contains("."))
  - name: storedManifests
    expression: |-
      (
          (
              dyn(oldObject).?metadata.?annotations[
                  ?"kubectl.kubernetes.io/last-applied-configuration"].orValue("").contains("\"spec\":{\"")
              && !dyn(oldObject).?metadata.?annotations[
                  ?"kubectl.kubernetes.io/last-applied-configuration"].orValue("").contains("\"ownerReferences\":["))
          ? [string(dyn(oldObject).?metadata.?annotations[?"kubectl.kubernetes.io/last-applied-configuration"].orValue(""))]
          : [])
      + dyn(oldObject).metadata.?managedFields.orValue([]).filter(
          manager,
          manager.?operation.orValue("") == "Apply"
          && dyn(manager).?fieldsV1[?"f:spec"].orValue(dyn({})).size() > 0
          && !dyn(manager).?fieldsV1[?"f:metadata"][?"f:ownerReferences"].hasValue()).map(manager, string(manager.?manager.orValue("")))
  - name: setsSpec
    expression: |-
      request.operation == "UPDATE"
      && (
          dyn(object).?spec != dyn(oldObject).?spec
          || (
              (
                  (
                      dyn(object).?metadata.?annotations[
                          ?"kubectl.kubernetes.io/last-applied-configuration"].orValue("").contains("\"spec\":{\"")
                      && !dyn(object).?metadata.?annotations[
                          ?"kubectl.kubernetes.io/last-applied-configuration"].orValue("").contains("\"ownerReferences\":["))
                  ? [
                      string(
                        dyn(object).?metadata.?annotations[?"kubectl.kubernetes.io/last-applied-configuration"].orValue(""))]
                  : [])
              + dyn(object).metadata.?managedFields.orValue([]).filter(
                  manager,
                  manager.?operation.orValue("") == "Apply"
                  && dyn(manager).?fieldsV1[?"f:spec"].orValue(dyn({})).size() > 0
                  && !dyn(manager).?fieldsV1[?"f:metadata"][?"f:ownerReferences"].hasValue()).map(manager, string(manager.?manager.orValue("")))).exists(manifest, !(manifest in variables.storedManifests)))
  - name: addsPerKey
    expression: |-
      request.operation == "UPDATE"
      && dyn(object).?spec.?perKey.orValue(false)
      && !dyn(oldObject).?spec.?perKey.orValue(false)
  - name: holders
    expression: |-
      dyn(oldObject).?status.?holders.orValue([]).size()
  - name: waiters
    expression: |-
      int(dyn(oldObject).?status.?waiting.orValue(0))
  validations:
  - expression: |-
      request.operation != "CREATE" || variables.parents.size() == 0
    messageExpression: |-
      "metadata.ownerReferences: "
      + variables.name
      + " would be a key of DistLock "
      + string(variables.parents[0].name)
      + ", and get its settings. To give this key its own settings, remove metadata.ownerReferences."
      + " To restore an export, use kubectl distlock import"
    reason: Forbidden
  - expression: |-
      variables.parents.size() == 0 || !variables.setsSpec
    messageExpression: |-
      "spec: "
      + variables.name
      + " is a key of DistLock "
      + string(variables.parents[0].name)
      + ", and has its settings. To change all keys, edit that lock."
      + " To give this key its own settings, first detach it: kubectl patch -n "
      + request.namespace
      + " distlock "
      + variables.name
      + " --type=merge -p '{\"metadata\":{\"ownerReferences\":null}}'"
    reason: Forbidden
  - expression: |-
      !variables.addsPerKey || variables.holders + variables.waiters == 0
    messageExpression: |-
      "spec.perKey: true: the lock is in use (holders: "
      + string(variables.holders)
      + ", waiters: "
      + string(variables.waiters)
      + "), and a lock with perKey is never granted. Create a separate lock for the keys, or first stop everything that requests this one."
      + " To see what does: kubectl distlock describe -n "
      + request.namespace
      + " "
      + variables.name
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-parents
spec:
  policyName: distlock-guard-parents
  validationActions: [Deny]
