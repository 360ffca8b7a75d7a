# Generated from policies/gate/job-status.yaml by make manifests. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: distlock-gate-job-status
spec:
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  matchConstraints:
    matchPolicy: Exact
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [jobs/status]
      scope: "*"
  matchConditions:
  - name: gated
    expression: |-
      [dyn(object), dyn(oldObject)].exists(o, o != null && o.metadata.?labels[?"distlock.dev/gated"].hasValue())
  - name: resumed-or-cut-short
    expression: |-
      [object.?status.?conditions.orValue([])].exists(
        all,
        all.size() <= 1024
        && (
            !object.spec.?suspend.orValue(false)
            ? (!oldObject.?status.?startTime.hasValue() && all.exists(c, c.type == "Suspended" && c.status == "False"))
            : (
                !has(object.spec.completions)
                && all.exists(c, c.type == "SuccessCriteriaMet" && c.?reason.orValue("") == "CompletionsReached")
                && [oldObject.?status.?conditions.orValue([])].exists(
                    old,
                    old.size() <= 1024
                    && !(old.exists(c, c.type == "SuccessCriteriaMet"))
                    && [
                        object.status.?succeeded.orValue(0)
                        + object.status.?uncountedTerminatedPods.?succeeded.orValue([]).size()].exists(
                        successes,
                        object.status.?terminating.orValue(0) > 0
                        || successes < oldObject.?status.?active.orValue(0)
                          + oldObject.?status.?terminating.orValue(0)
                          + oldObject.?status.?succeeded.orValue(0)
                          + oldObject.?status.?uncountedTerminatedPods.?succeeded.orValue([]).size()
                        || successes < object.spec.?parallelism.orValue(1)
                          && old.exists(c, c.type == "Suspended" && c.status == "True"))))))
  variables:
  - name: isResumed
    expression: |-
      !object.spec.?suspend.orValue(false)
  - name: path
    expression: |-
      "/status/conditions/"
      + string(
          object.status.conditions.map(c, string(c.type)).indexOf(variables.isResumed ? "Suspended" : "SuccessCriteriaMet"))
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: |-
        variables.isResumed
        ? [JSONPatch{op: "remove", path: variables.path}]
        : [
            JSONPatch{op: "add", path: variables.path + "/type", value: "FailureTarget"},
            JSONPatch{op: "add", path: variables.path + "/reason", value: "Revoked"},
            JSONPatch{
              op: "add", path: variables.path + "/message",
              value: "DistLock has interrupted this Job. It has no spec.completions and one of its pods has succeeded, so Kubernetes cannot restart the others"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: distlock-gate-job-status
spec:
  policyName: distlock-gate-job-status
  matchResources:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - {key: distlock.dev/gated, operator: Exists}
