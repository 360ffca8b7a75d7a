# Suspends a new Job that requests a lock, so that it has no pods until the controller resumes it. Also stores the request in
# canonical form, which every controller version reads alike, and removes the state of an earlier hold from a restored Job.
#
# Other Jobs stop at the match condition, so a failure of the gate never affects them. Only a policy that has matched is
# reinvoked, so distlock-check-request rejects a Job that another policy or webhook annotates later.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: distlock-gate-jobs
spec:
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  matchConstraints:
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [jobs]
  matchConditions:
  - name: annotated
    expression: >
      'distlock.dev/lock' in object.metadata.?annotations.orValue({})
      || 'cronjob.distlock.dev/lock' in object.spec.template.?metadata.?annotations.orValue({})
  variables:
  - name: own
    expression: object.metadata.?annotations.orValue({})
  - name: pods
    expression: object.spec.template.?metadata.?annotations.orValue({})
  # A Job created from a CronJob's jobTemplate.spec alone inherits the request that distlock-gate-cronjobs copied there.
  - name: inherited
    expression: >
      'distlock.dev/lock' in variables.own ? []
      : variables.pods.filter(k, k.startsWith('cronjob.distlock.dev/')).map(k, k.substring(size('cronjob.'))).filter(k, !(k in variables.own))
  - name: typed
    expression: >
      variables.own.filter(k, k.startsWith('distlock.dev/')).map(k,
        {'path': '/metadata/annotations/', 'key': string(k), 'value': string(variables.own[k])})
      + variables.inherited.map(k, {'path': '/metadata/annotations/', 'key': string(k), 'value': string(variables.pods['cronjob.' + k])})
      + variables.pods.filter(k, k.startsWith('distlock.dev/')).map(k,
        {'path': '/spec/template/metadata/annotations/', 'key': string(k), 'value': string(variables.pods[k])})
  - name: canonical
    expression: > # generated: canonical
      variables.typed.map(t, {'path': string(t.path), 'key': string(t.key), 'value': [string(t.value).trim()].map(v,
        t.key == 'distlock.dev/lock' ? v.split(',').map(name, name.trim()).join(',')
        : t.key in ['distlock.dev/mode', 'distlock.dev/if-held', 'distlock.dev/done']
          ? ['Exclusive', 'Shared', 'Wait', 'Skip', 'true'].filter(word, word.lowerAscii() == v.lowerAscii())[?0].orValue(v)
        : !(t.key in ['distlock.dev/ahead', 'distlock.dev/wait-timeout']) ? string(t.value)
        : v.contains('d') && v.matches('^([0-9]{1,3}(?:[.][0-9]{1,3})?d)?([0-9]{1,5}(?:[.][0-9]{1,3})?h)?([0-9]{1,6}(?:[.][0-9]{1,3})?m)?([0-9]{1,9}(?:[.][0-9]{1,3})?s)?([0-9]{1,9}ms)?$')
          ? [int(double(v.split('d')[0]) * 86400.0 + 0.5) + duration('0s' + v.split('d')[1]).getSeconds()]
            .map(s, s % 3600 == 0 ? string(s / 3600) + 'h' : string(s) + 's')[0]
        : v)[0]})
  # The Job's lock, followed by the one in its pod template, if any.
  - name: locks
    expression: variables.canonical.filter(c, c.key == 'distlock.dev/lock').map(c, c.value)
  - name: lock
    expression: variables.locks[0]
  # Controllers that predate multi-lock and cross-namespace requests ignore the value v2.
  - name: gated
    expression: "variables.lock.matches('[,/]') ? 'v2' : 'true'"
  # See gate-pod-status.yaml. A Job that already has podReplacementPolicy Failed keeps its semantics, unless it is run-once.
  - name: retry
    expression: >
      variables.typed.exists(t, t.key == 'distlock.dev/once') ? 'Always'
      : object.spec.?podReplacementPolicy.orValue('') != 'Failed' ? 'BestEffort' : ''
  - name: template
    expression: object.spec.template.spec
  # Where each container keeps its environment, and what is in it.
  - name: environments
    expression: >
      lists.range(variables.template.containers.size()).map(i, {
        'path': dyn('/spec/template/spec/containers/' + string(i) + '/env'),
        'env': dyn(variables.template.containers[i].?env.orValue([]))})
      + lists.range(variables.template.?initContainers.orValue([]).size()).map(i, {
        'path': dyn('/spec/template/spec/initContainers/' + string(i) + '/env'),
        'env': dyn(variables.template.initContainers[i].?env.orValue([]))})
  # What DistLock puts there, the last one first.
  - name: ours
    expression: >
      [{'name': dyn('DISTLOCK_SLOT'), 'valueFrom': dyn({'fieldRef': {'fieldPath': "metadata.annotations['distlock.dev/slot']"}})},
       {'name': dyn('DISTLOCK_FENCING_TOKEN'),
        'valueFrom': dyn({'fieldRef': {'fieldPath': "metadata.annotations['distlock.dev/fencing-token']"}})},
       {'name': dyn('DISTLOCK_NAME'), 'value': dyn(string(variables.lock))}]
  - name: missingMaps
    expression: >
      (has(object.metadata.labels) ? [] : ['/metadata/labels'])
      + (has(object.metadata.annotations) ? [] : ['/metadata/annotations'])
      + (has(object.spec.template.metadata) ? [] : ['/spec/template/metadata'])
      + (object.spec.template.?metadata.?labels.hasValue() ? [] : ['/spec/template/metadata/labels'])
      + (object.spec.template.?metadata.?annotations.hasValue() ? [] : ['/spec/template/metadata/annotations'])
  # Pairs of path and value. The labels select what the controller caches. distlock-warn-workloads reports replaced-lock.
  - name: marks
    expression: >
      [['/metadata/labels/distlock.dev~1gated', variables.gated],
       ['/spec/template/metadata/labels/distlock.dev~1gated', variables.gated],
       ['/spec/template/metadata/annotations/distlock.dev~1lock', string(variables.lock)]]
      + (variables.retry == '' ? [] : [['/spec/template/metadata/annotations/gate.distlock.dev~1retry-interrupted', variables.retry]])
      + (variables.inherited.size() == 0 ? [] : [['/metadata/annotations/cronjob.kubernetes.io~1instantiate', 'manual']])
      + variables.locks.filter(l, l != variables.lock).map(l, ['/metadata/annotations/gate.distlock.dev~1replaced-lock', string(l)])
  - name: earlierHold
    expression: >
      ['queued-at', 'queue-order', 'revoked-token', 'sequence'].filter(k, 'distlock.dev/' + k in variables.own).map(k, '/metadata/annotations/distlock.dev~1' + k)
      + ['fencing-token', 'slot'].filter(k, 'distlock.dev/' + k in variables.pods).map(k, '/spec/template/metadata/annotations/distlock.dev~1' + k)
  mutations:
  # The webhook evaluates only JSON patches.
  #
  # With the default podReplacementPolicy, a replacement would overlap the terminating pod. The variables are prepended so
  # that others can refer to $(DISTLOCK_FENCING_TOKEN). Existing ones are kept, and distlock-check-request validates them.
  - patchType: JSONPatch
    jsonPatch:
      expression: >
        [JSONPatch{op: 'add', path: '/spec/suspend', value: true},
         JSONPatch{op: 'add', path: '/spec/podReplacementPolicy', value: 'Failed'}]
        + variables.missingMaps.map(path, JSONPatch{op: 'add', path: path, value: {}})
        + variables.canonical.map(c, JSONPatch{op: 'add', path: c.path + jsonpatch.escapeKey(c.key), value: c.value})
        + variables.marks.map(m, JSONPatch{op: 'add', path: m[0], value: m[1]})
        + variables.earlierHold.map(path, JSONPatch{op: 'remove', path: path})
        + variables.environments.filter(c, c.env.size() == 0).map(c, JSONPatch{op: 'add', path: c.path, value: []})
        + variables.environments.map(c, variables.ours.filter(o, !c.env.exists(e, e.name == o.name)).map(o,
          JSONPatch{op: 'add', path: c.path + '/0', value: o})).flatten()
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: distlock-gate-jobs
spec:
  policyName: distlock-gate-jobs
