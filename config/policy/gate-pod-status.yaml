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
      [dyn(object), dyn(oldObject)].exists(o, o != null && o.metadata.?labels[?"distlock.dev/gated"].hasValue())
  - name: interrupted-or-finished
    expression: |-
      object.?status.?phase.orValue("") == "Succeeded"
        && oldObject != null
        && oldObject.?status.?phase.orValue("") != "Succeeded"
        && oldObject.metadata.?annotations[?"gate.distlock.dev/retry-interrupted"].optMap(
            retry,
            retry != "ByKubelet" && has(oldObject.metadata.deletionTimestamp)
            || retry != "BestEffort"
              && [object.status.?conditions.orValue([])].exists(
                  all,
                  all.size() > 1024
                  || all.exists(
                      c, c.type == "DisruptionTarget" && c.status == "True" && c.?reason.orValue("") == "TerminationByKubelet"))).orValue(false)
      || object.?status.?phase.orValue("") == "Running"
        && !has(oldObject.metadata.deletionTimestamp)
        && object.metadata.?annotations[?"gate.distlock.dev/retry-interrupted"].orValue("") in ["Always", "BestEffort"]
        && object.status.?containerStatuses.orValue([]).size() <= 4096
        && object.status.?containerStatuses.orValue([]).filter(c, c.?state.?terminated.?exitCode.orValue(1) == 0).size() == object.spec.containers.size()
        && !(object.spec.containers.exists(c, has(c.restartPolicy)))
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: |-
        (object.status.phase == "Running")
        ? (
            (object.metadata.annotations["gate.distlock.dev/retry-interrupted"] == "Always")
            ? [JSONPatch{op: "add", path: "/metadata/annotations/gate.distlock.dev~1retry-interrupted", value: "ByKubelet"}]
            : [JSONPatch{op: "remove", path: "/metadata/annotations/gate.distlock.dev~1retry-interrupted"}])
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
