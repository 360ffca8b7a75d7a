# Copies a CronJob's distlock.dev/ annotations to spec.jobTemplate, and removes them when they are removed from the CronJob.
# The CronJob's own annotations take precedence.
#
# Also mirrors the resulting request into the pod template, because some dashboards create a Job from jobTemplate.spec alone.
# The copies use the prefix cronjob.distlock.dev/, so they never conflict with the author's and stay valid after a rollback.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: distlock-gate-cronjobs
spec:
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  matchConstraints:
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [cronjobs]
  matchConditions:
  - name: not-being-deleted # the garbage collector still has to update it
    expression: "!has(object.metadata.deletionTimestamp)"
  # An up-to-date CronJob does not match, so it can be suspended while the webhook is unavailable.
  - name: copies-are-stale
    expression: >
      (oldObject == null ? [object] : [object, oldObject]).exists(o, o.metadata.?annotations.orValue({}).exists(k,
        k.startsWith('distlock.dev/') && object.metadata.?annotations[?k] != object.spec.jobTemplate.?metadata.?annotations[?k]))
      || [object.spec.jobTemplate.?metadata.?annotations.orValue({})].exists(job,
        [object.spec.jobTemplate.spec.template.?metadata.?annotations.orValue({})].exists(pods,
          job.exists(k, k.startsWith('distlock.dev/') && pods[?('cronjob.' + k)] != job[?k])
          || pods.exists(k, k.startsWith('cronjob.distlock.dev/') && !(k.substring(size('cronjob.')) in job))))
  variables:
  - name: own
    expression: object.metadata.?annotations.orValue({})
  - name: ownBefore
    expression: "oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})"
  - name: jobs
    expression: object.spec.jobTemplate.?metadata.?annotations.orValue({})
  - name: pods
    expression: object.spec.jobTemplate.spec.template.?metadata.?annotations.orValue({})
  - name: copied
    expression: variables.own.filter(k, k.startsWith('distlock.dev/'))
  # Keys that were removed from the CronJob. If the Job template has a different value, the author has just set it there.
  - name: removed
    expression: >
      variables.ownBefore.filter(k, k.startsWith('distlock.dev/') && !(k in variables.own) && variables.jobs[?k] == variables.ownBefore[?k])
  - name: requested
    expression: >
      variables.copied + variables.jobs.filter(k, k.startsWith('distlock.dev/') && !(k in variables.own) && !(k in variables.removed))
  - name: missingMaps
    expression: >
      (has(object.spec.jobTemplate.metadata) ? [] : ['metadata'])
      + (object.spec.jobTemplate.?metadata.?annotations.hasValue() ? [] : ['metadata/annotations'])
      + (has(object.spec.jobTemplate.spec.template.metadata) ? [] : ['spec/template/metadata'])
      + (object.spec.jobTemplate.spec.template.?metadata.?annotations.hasValue() ? [] : ['spec/template/metadata/annotations'])
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >
        variables.missingMaps.map(path, JSONPatch{op: 'add', path: '/spec/jobTemplate/' + path, value: {}})
        + variables.copied.map(k,
          JSONPatch{op: 'add', path: '/spec/jobTemplate/metadata/annotations/' + jsonpatch.escapeKey(k), value: variables.own[k]})
        + variables.removed.map(k,
          JSONPatch{op: 'remove', path: '/spec/jobTemplate/metadata/annotations/' + jsonpatch.escapeKey(k)})
        + variables.pods.filter(k, k.startsWith('cronjob.distlock.dev/')).map(k,
          JSONPatch{op: 'remove', path: '/spec/jobTemplate/spec/template/metadata/annotations/' + jsonpatch.escapeKey(k)})
        + variables.requested.map(k,
          JSONPatch{op: 'add', path: '/spec/jobTemplate/spec/template/metadata/annotations/cronjob.' + jsonpatch.escapeKey(k),
            value: k in variables.own ? variables.own[k] : variables.jobs[k]})
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: distlock-gate-cronjobs
spec:
  policyName: distlock-gate-cronjobs
