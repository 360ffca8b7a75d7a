# Removes the condition Suspended=False in the write that would store it, so that a resumed Job looks like one that was never
# suspended. Argo CD reports a Job with that condition as Healthy, which would complete a hook that is still running. The Job
# controller never adds the condition back as False.
#
# A failure is ignored, because an unavailable webhook must not block the Job controller.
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
    expression: > # generated: gated
      [dyn(object), dyn(oldObject)].exists(o, o != null && o.metadata.?labels[?'distlock.dev/gated'].hasValue())
  # The controller clears startTime before it resumes a Job. If it is set, the API server needs the condition to allow a change.
  - name: resumed
    expression: >
      !oldObject.?status.?startTime.hasValue()
      && [object.?status.?conditions.orValue([])].exists(all, all.size() <= 1024 && all.exists(c, c.type == 'Suspended' && c.status == 'False'))
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >
        [JSONPatch{op: 'remove', path: '/status/conditions/' + string(object.status.conditions.map(c, string(c.type)).indexOf('Suspended'))}]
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
