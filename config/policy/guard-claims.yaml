# Generated from policies/guard/claims.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-claims
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Exact
    namespaceSelector:
      matchLabels: {distlock.dev/guard-holds: "true"}
    resourceRules:
    - apiGroups: [distlock.dev]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [lockclaims]
  matchConditions:
  - name: not-the-controller
    expression: |-
      request.userInfo.username != "system:serviceaccount:distlock-system:distlock-controller-manager"
  - name: not-an-overseer
    expression: |-
      !authorizer.group("distlock.dev").resource("distlocks").namespace(request.namespace).name(
        ((oldObject == null) ? object : oldObject).spec.lockName).check("oversee").allowed()
  variables:
  - name: pod
    expression: |-
      request.userInfo.?extra[?"authentication.kubernetes.io/pod-uid"][?0].orValue("")
  - name: claim
    expression: |-
      (oldObject == null) ? object : oldObject
  validations:
  - expression: |-
      variables.pod == "" || variables.claim.metadata.name.endsWith("-" + variables.pod)
    messageExpression: |-
      "metadata.name: in this namespace, a pod can change only its own LockClaims, whose names end with -"
      + variables.pod
      + ", the UID of the pod"
      + (
          ("distlock.dev/pause-reason" in variables.claim.metadata.?annotations.orValue({}))
          ? "; to pause or resume a lock, it needs the verb oversee on distlocks"
          : "")
    reason: Forbidden
  - expression: |-
      variables.pod == "" || variables.claim.spec.?client.orValue(variables.pod).startsWith(variables.pod)
    messageExpression: |-
      "spec.client: in this namespace, it must begin with " + variables.pod + ", the UID of the pod, or be omitted"
    reason: Forbidden
  - expression: |-
      variables.pod != ""
      || object == null
      || oldObject == null
      || object.metadata.?annotations[?"distlock.dev/released-token"]
        == oldObject.metadata.?annotations[?"distlock.dev/released-token"]
    message: >-
      metadata.annotations[distlock.dev/released-token]: in this namespace, only the holder's pod can release a hold; changing other holds requires the verb oversee on distlocks
    reason: Forbidden
  - expression: |-
      variables.pod != "" || oldObject != null || !has(object.spec.leaseDurationSeconds)
    message: >-
      spec.leaseDurationSeconds: in this namespace, only a pod can renew a hold; omit the field, as kubectl distlock acquire does, or run the client in a pod
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-claims
spec:
  policyName: distlock-guard-claims
  validationActions: [Deny]
