# Copies a CronJob's request to its pod template, under the prefix cronjob.distlock.dev/, where distlock-gate-jobs finds it. The
# author's keys stay as they are. The CronJob's metadata takes precedence over spec.jobTemplate.metadata. Where it overrides a value
# that a Job gets from there, cronjob.distlock.dev/overrides.KEY records that value.
#
# Older versions also copied the CronJob's annotations to the same keys in spec.jobTemplate.metadata. This policy removes those
# copies, which it recognizes because no field manager owns them.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: distlock-gate-cronjobs
spec:
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  matchConstraints:
    matchPolicy: Exact
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [cronjobs]
      scope: "*"
  matchConditions:
  - name: not-being-deleted # the garbage collector still has to update it
    expression: "!has(object.metadata.deletionTimestamp)"
  # An up-to-date CronJob does not match, so it can be suspended while the webhook is unavailable. A loop in CEL takes
  # quadratic time, so large maps are searched only if they name a lock.
  - name: copies-are-stale
    expression: >
      [object.metadata.?annotations.orValue({})].exists(own, [object.spec.jobTemplate.?metadata.?annotations.orValue({})].exists(jobs,
        [object.spec.jobTemplate.spec.template.?metadata.?annotations.orValue({})].exists(pods,
          (own.size() + jobs.size() + pods.size() <= 256 || 'distlock.dev/lock' in own || 'distlock.dev/lock' in jobs || 'cronjob.distlock.dev/lock' in pods)
          && ([own, jobs].exists(m, m.exists(k, k.startsWith('distlock.dev/') && (pods[?('cronjob.' + k)] != own[?k].or(jobs[?k])
            || pods[?('cronjob.' + k.replace('/', '/overrides.'))] != (k in own && own[?k] != jobs[?k] && (k in jobs || 'distlock.dev/lock' in jobs)
              ? optional.of(jobs[?k].orValue('')) : optional.none()))))
          || pods.exists(k, k.startsWith('cronjob.distlock.dev/') && !([own, jobs].exists(m, k.substring(size('cronjob.')).replace('/overrides.', '/') in m)))
          || oldObject != null && has(object.metadata.managedFields) && jobs.exists(k, k.startsWith('distlock.dev/')
            && (k in own || 'distlock.dev/lock' in own) && oldObject.metadata.?annotations[?k] == jobs[?k]
            && !object.metadata.managedFields.exists(m,
              dyn(m).?fieldsV1[?'f:spec'][?'f:jobTemplate'][?'f:metadata'][?'f:annotations'][?('f:' + k)].hasValue()))))))
  variables:
  - name: own
    expression: object.metadata.?annotations.orValue({})
  - name: jobs
    expression: object.spec.jobTemplate.?metadata.?annotations.orValue({})
  - name: pods
    expression: object.spec.jobTemplate.spec.template.?metadata.?annotations.orValue({})
  # If the lock leaves the metadata in this write, it may be moving to the jobTemplate. The copies then stay, and so does the lock.
  - name: oldCopies
    expression: >
      oldObject == null || !has(object.metadata.managedFields) ? [] : variables.jobs.filter(k, k.startsWith('distlock.dev/')
        && (k in variables.own || 'distlock.dev/lock' in variables.own) && oldObject.metadata.?annotations[?k] == variables.jobs[?k]
        && !object.metadata.managedFields.exists(m,
          dyn(m).?fieldsV1[?'f:spec'][?'f:jobTemplate'][?'f:metadata'][?'f:annotations'][?('f:' + k)].hasValue()))
  - name: authored
    expression: variables.jobs.filter(k, k.startsWith('distlock.dev/') && !(k in variables.oldCopies))
  # Pairs of key and value.
  - name: copies
    expression: >
      variables.authored.filter(k, !(k in variables.own)).map(k, [string(k), string(variables.jobs[k])])
      + variables.own.filter(k, k.startsWith('distlock.dev/')).map(k, [[string(k), string(variables.own[k])]] + (
        k in variables.authored ? (variables.jobs[k] == variables.own[k] ? [] : [[string(k).replace('/', '/overrides.'), string(variables.jobs[k])]])
        : 'distlock.dev/lock' in variables.authored ? [[string(k).replace('/', '/overrides.'), '']] : [])).flatten()
  - name: missingMaps
    expression: >
      (has(object.spec.jobTemplate.spec.template.metadata) ? [] : ['metadata'])
      + (object.spec.jobTemplate.spec.template.?metadata.?annotations.hasValue() ? [] : ['metadata/annotations'])
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >
        variables.missingMaps.map(path, JSONPatch{op: 'add', path: '/spec/jobTemplate/spec/template/' + path, value: {}})
        + variables.oldCopies.map(k, JSONPatch{op: 'remove', path: '/spec/jobTemplate/metadata/annotations/' + jsonpatch.escapeKey(k)})
        + variables.pods.filter(k, k.startsWith('cronjob.distlock.dev/')).map(k,
          JSONPatch{op: 'remove', path: '/spec/jobTemplate/spec/template/metadata/annotations/' + jsonpatch.escapeKey(k)})
        + variables.copies.map(c,
          JSONPatch{op: 'add', path: '/spec/jobTemplate/spec/template/metadata/annotations/cronjob.' + jsonpatch.escapeKey(c[0]), value: c[1]})
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: distlock-gate-cronjobs
spec:
  policyName: distlock-gate-cronjobs
