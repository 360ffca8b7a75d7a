# Generated from policies/guard/members.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-members
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    resourceRules:
    - apiGroups: [distlock.dev]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [lockclaims]
  matchConditions:
  - name: from-a-member
    expression: |-
      oldObject.metadata.?annotations[?"distlock.dev/for"].orValue("") != ""
  - name: not-a-release
    expression: |-
      !request.?options.?preconditions.?resourceVersion.hasValue()
  - name: not-any-controller
    expression: |-
      !request.userInfo.username.endsWith(":distlock-controller-manager")
  variables:
  - name: lock
    expression: |-
      string(oldObject.spec.lockName)
  validations:
  - expression: |-
      has(namespaceObject.metadata.deletionTimestamp)
      || !(oldObject.?status.?conditions.orValue([]).exists(c, c.type == "Granted" && c.status == "True"))
    messageExpression: |-
      "this LockClaim holds its lock for a member cluster, whose work would overlap the next holder; revoke the hold and wait, because"
      + " the member then removes the claim: kubectl distlock revoke -n "
      + (variables.lock.contains("/") ? (variables.lock.substring(0, variables.lock.indexOf("/"))) : request.namespace)
      + " "
      + variables.lock.substring(variables.lock.indexOf("/") + 1)
      + " "
      + string(oldObject.metadata.name)
      + ". Delete the revoked claim only if the member is lost, and its pods have stopped"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-members
spec:
  policyName: distlock-guard-members
  validationActions: [Deny]
