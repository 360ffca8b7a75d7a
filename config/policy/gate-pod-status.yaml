# Generated from policies/gate/pod-status.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: distlock-gate-pod-status
spec:
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  matchConstraints:
    matchPolicy: Exact
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [pods/status]
      scope: "*"
  matchConditions:
  - name: gated
    expression: |-
      object.?metadata.?labels[?"distlock.dev/gated"].hasValue()
      || oldObject != null && oldObject.?metadata.?labels[?"distlock.dev/gated"].hasValue()
  - name: interrupted-or-finished
    expression: |-
      object.?status.?phase.orValue("") == "Succeeded"
        && oldObject.?status.?phase.orValue("") != "Succeeded"
        && (
            oldObject.metadata.?annotations[?"gate.distlock.dev/retry-interrupted"].orValue("ByKubelet") != "ByKubelet"
              && has(oldObject.metadata.deletionTimestamp)
            || oldObject.metadata.?annotations[?"gate.distlock.dev/retry-interrupted"].orValue("BestEffort")
                != "BestEffort"
              && (
                  !(object.?status.?conditions.orValue([]).size() <= 1024)
                  || object.?status.?conditions.orValue([]).exists(
                      condition,
                      condition.type == "DisruptionTarget"
                      && condition.status == "True"
                      && condition.?reason.orValue("") == "TerminationByKubelet")))
      || object.?status.?phase.orValue("") == "Running"
        && !has(oldObject.metadata.deletionTimestamp)
        && object.?metadata.?annotations[?"gate.distlock.dev/retry-interrupted"].orValue("") in ["Always", "BestEffort"]
        && object.status.?containerStatuses.orValue([]).size() <= 4096
        && object.status.?containerStatuses.orValue([]).filter(
              status, status.?state.?terminated.?exitCode.orValue(1) == 0).size()
          == object.spec.containers.size()
        && !(object.spec.containers.exists(container, has(container.restartPolicy)))
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: |-
        (object.?status.?phase.orValue("") == "Running")
        ? [
            (object.metadata.?annotations[?"gate.distlock.dev/retry-interrupted"].orValue("BestEffort") != "BestEffort")
            ? JSONPatch{
                op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey("gate.distlock.dev/retry-interrupted"),
                value: "ByKubelet"}
            : JSONPatch{
                op: "remove", path: "/metadata/annotations/" + jsonpatch.escapeKey("gate.distlock.dev/retry-interrupted")}]
        : [
            JSONPatch{op: "add", path: "/status/phase", value: "Failed"},
            JSONPatch{op: "add", path: "/status/reason", value: "Interrupted"},
            JSONPatch{
              op: "add", path: "/status/message",
              value: "The pod was stopped while holding a DistLock, so exit code 0 does not count as success."}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: distlock-gate-pod-status
spec:
  policyName: distlock-gate-pod-status
  matchResources:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - {key: distlock.dev/gated, operator: Exists}
