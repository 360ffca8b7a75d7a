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
      object.?metadata.?labels[?"distlock.dev/gated"].hasValue()
      || oldObject != null && oldObject.?metadata.?labels[?"distlock.dev/gated"].hasValue()
  - name: resumed-or-cut-short
    expression: |-
      object.?status.?conditions.orValue([]).size() <= 1024
      && (
          object.spec.?suspend.orValue(false)
          ? (
              !has(object.spec.completions)
              && object.?status.?conditions.orValue([]).exists(
                  condition, condition.type == "SuccessCriteriaMet" && condition.?reason.orValue("") == "CompletionsReached")
              && oldObject.?status.?conditions.orValue([]).size() <= 1024
              && !(oldObject.?status.?conditions.orValue([]).exists(condition, condition.type == "SuccessCriteriaMet"))
              && (
                  object.?status.?terminating.orValue(0) > 0
                  || object.?status.?succeeded.orValue(0)
                      + object.?status.?uncountedTerminatedPods.?succeeded.orValue([]).size()
                    < oldObject.?status.?succeeded.orValue(0)
                      + oldObject.?status.?uncountedTerminatedPods.?succeeded.orValue([]).size()
                      + (oldObject.?status.?active.orValue(0) + oldObject.?status.?terminating.orValue(0))
                  || oldObject.?status.?conditions.orValue([]).exists(
                        condition, condition.type == "Suspended" && condition.status == "True")
                    && object.?status.?succeeded.orValue(0)
                        + object.?status.?uncountedTerminatedPods.?succeeded.orValue([]).size()
                      < object.spec.?parallelism.orValue(1)))
          : (
              !oldObject.?status.?startTime.hasValue()
              && object.?status.?conditions.orValue([]).exists(
                  condition, condition.type == "Suspended" && condition.status == "False")))
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: |-
        !object.spec.?suspend.orValue(false)
        ? [
            JSONPatch{
              op: "remove",
              path: "/status/conditions/"
              + string(object.?status.?conditions.orValue([]).map(condition, string(condition.type)).indexOf("Suspended"))}]
        : (
            [
              "/status/conditions/"
              + string(
                  object.?status.?conditions.orValue([]).map(condition, string(condition.type)).indexOf("SuccessCriteriaMet"))].map(
              path,
              [
                JSONPatch{op: "add", path: path + "/type", value: "FailureTarget"},
                JSONPatch{op: "add", path: path + "/reason", value: "Revoked"},
                JSONPatch{
                  op: "add", path: path + "/message",
                  value: "DistLock has interrupted this Job. It has no spec.completions and one of its pods has succeeded,"
                  + " so Kubernetes cannot restart the others"}])[0])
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
