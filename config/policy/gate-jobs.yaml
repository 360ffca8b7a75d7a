# Suspends a new Job that requests a lock, so that it has no pods until the controller resumes it. Also stores the request in
# canonical form, which every controller version reads alike, and removes the state of an earlier hold from a restored Job.
#
# Other Jobs stop at the match condition, so a failure of the gate never affects them. Only a policy that has matched is
# reinvoked, so a Job that another policy or webhook annotates later needs distlock-gate-late-jobs, which is generated from this file.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: distlock-gate-jobs
spec:
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [jobs]
      scope: "*"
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
  # A CronJob's Job inherits the request that distlock-gate-cronjobs copied to the pod template, unless its author names another
  # lock. A scheduled run has no author, so another policy's default never replaces the CronJob's lock. A value that the Job
  # has from the jobTemplate is replaced if the CronJob's metadata overrides it.
  - name: scheduled
    expression: >
      'batch.kubernetes.io/cronjob-scheduled-timestamp' in variables.own
      && object.metadata.?ownerReferences.orValue([]).exists(o, o.kind == 'CronJob')
  - name: otherLock
    expression: >
      'distlock.dev/lock' in variables.own && 'cronjob.distlock.dev/lock' in variables.pods
      && variables.own['distlock.dev/lock'].replace(' ', '') != variables.pods['cronjob.distlock.dev/lock'].replace(' ', '')
      && variables.own[?'distlock.dev/lock'] != variables.pods[?'cronjob.distlock.dev/overrides.lock']
  - name: inherited
    expression: >
      variables.otherLock && !variables.scheduled ? []
      : variables.pods.filter(k, k.startsWith('cronjob.distlock.dev/') && !k.contains('/overrides.')).map(k, k.substring(size('cronjob.')))
        .filter(k, !(k in variables.own) || k == 'distlock.dev/lock' && variables.otherLock
          || variables.pods[?('cronjob.' + k.replace('/', '/overrides.'))] == variables.own[?k])
  # Without this mark, a manual run of run-once work would be recorded, and the next one would be skipped.
  - name: manual
    expression: >
      !('batch.kubernetes.io/cronjob-scheduled-timestamp' in variables.own) && (variables.inherited.size() > 0
        || 'distlock.dev/once' in variables.own && variables.own[?'distlock.dev/once'] == variables.pods[?'cronjob.distlock.dev/once'])
  - name: typed
    expression: >
      variables.own.filter(k, k.startsWith('distlock.dev/') && !(k in variables.inherited)).map(k,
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
  # Kueue would manage spec.suspend, so it gets the pods instead. It can add the queue "default" after this policy has moved another.
  - name: forKueue
    expression: >
      !object.metadata.?labels[?'kueue.x-k8s.io/queue-name'].hasValue() ? []
      : ['kueue.x-k8s.io/queue-name', 'kueue.x-k8s.io/priority-class'].filter(k, k in object.metadata.labels).map(k, [k,
        string(object.metadata.labels[k] == 'default' ? object.spec.template.?metadata.?labels[?k].orValue('default') : object.metadata.labels[k])])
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
      + (variables.manual ? [['/metadata/annotations/cronjob.kubernetes.io~1instantiate', 'manual']] : [])
      + (variables.pods.exists(k, k.startsWith('cronjob.distlock.dev/overrides.')) ? [['/metadata/annotations/gate.distlock.dev~1overridden', 'true']] : [])
      + (variables.otherLock && !variables.scheduled
        ? [['/metadata/annotations/gate.distlock.dev~1replaced-lock', string(variables.pods['cronjob.distlock.dev/lock'])]] : [])
      + variables.forKueue.map(l, ['/spec/template/metadata/labels/' + l[0].replace('/', '~1'), l[1]])
      + (variables.forKueue.size() == 0 ? [] : [['/spec/template/metadata/annotations/gate.distlock.dev~1queue', variables.forKueue[0][1]]])
      + variables.locks.filter(l, l != variables.lock).map(l, ['/metadata/annotations/gate.distlock.dev~1replaced-lock', string(l)])
  # The state of an earlier hold, and what this policy has moved.
  - name: obsolete
    expression: >
      ['queued-at', 'queue-order', 'revoked-token', 'sequence'].filter(k, 'distlock.dev/' + k in variables.own).map(k, '/metadata/annotations/distlock.dev~1' + k)
      + ['fencing-token', 'slot'].filter(k, 'distlock.dev/' + k in variables.pods).map(k, '/spec/template/metadata/annotations/distlock.dev~1' + k)
      + variables.forKueue.map(l, '/metadata/labels/' + l[0].replace('/', '~1'))
  mutations:
  # The webhook evaluates only JSON patches.
  #
  # With the default podReplacementPolicy, a replacement would overlap the terminating pod.
  - patchType: JSONPatch
    jsonPatch:
      expression: >
        [JSONPatch{op: 'add', path: '/spec/suspend', value: true},
         JSONPatch{op: 'add', path: '/spec/podReplacementPolicy', value: 'Failed'}]
        + variables.missingMaps.map(path, JSONPatch{op: 'add', path: path, value: {}})
        + variables.canonical.map(c, JSONPatch{op: 'add', path: c.path + jsonpatch.escapeKey(c.key), value: c.value})
        + variables.marks.map(m, JSONPatch{op: 'add', path: m[0], value: m[1]})
        + variables.obsolete.map(path, JSONPatch{op: 'remove', path: path})
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: distlock-gate-jobs
spec:
  policyName: distlock-gate-jobs
