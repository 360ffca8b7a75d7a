# Lets a gated Job's manifest be reapplied. It restores spec.suspend and spec.podReplacementPolicy, and removes them from
# managedFields to prevent server-side apply conflicts. It also restores the gate's additions to a list or map that an empty
# field (`env:`) has removed, and converts the request to its stored, canonical form.
#
# kubectl patch and kubectl edit are deliberate, so distlock-guard-jobs rejects them with an explanation instead. That policy
# also rejects whatever this one fails to restore.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: distlock-keep-jobs
spec:
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  matchConstraints:
    resourceRules:
    - apiGroups: [batch]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [jobs]
  matchConditions:
  # Even an empty patch reencodes the Job. A creation or a write by the controller needs one only to fix managedFields.
  - name: may-need-a-patch
    expression: >
      'distlock.dev/lock' in (oldObject == null ? object : oldObject).metadata.?annotations.orValue({})
      && !(request.options.?fieldManager.orValue('') in ['kubectl-patch', 'kubectl-edit'])
      && (oldObject != null && !request.userInfo.username.endsWith(':distlock-controller-manager')
        || object.metadata.?managedFields.orValue([]).exists(m,
          dyn(m).?fieldsV1[?'f:spec'].orValue(dyn({})).exists(f, f in ['f:suspend', 'f:podReplacementPolicy'])))
  variables:
  # What is not as it was, by others than the controller.
  - name: changed
    expression: >
      oldObject == null || request.userInfo.username == 'system:serviceaccount:distlock-system:distlock-controller-manager' ? []
      : [{'path': dyn('/spec/suspend'), 'old': dyn(oldObject.spec.?suspend.orValue(false)), 'new': dyn(object.spec.?suspend.orValue(false))},
         {'path': dyn('/spec/podReplacementPolicy'), 'old': dyn(oldObject.spec.?podReplacementPolicy.orValue('')),
          'new': dyn(object.spec.?podReplacementPolicy.orValue(''))}].filter(f, f.old != f.new && f.old != '')
  # What distlock-gate-jobs puts into each container. A Job may be older than the last of them.
  - name: environment
    expression: >
      [{'name': dyn('DISTLOCK_NAME'), 'value': dyn(string(oldObject.metadata.annotations['distlock.dev/lock']))},
       {'name': dyn('DISTLOCK_FENCING_TOKEN'),
        'valueFrom': dyn({'fieldRef': {'apiVersion': 'v1', 'fieldPath': "metadata.annotations['distlock.dev/fencing-token']"}})},
       {'name': dyn('DISTLOCK_SLOT'),
        'valueFrom': dyn({'fieldRef': {'apiVersion': 'v1', 'fieldPath': "metadata.annotations['distlock.dev/slot']"}})}]
  # The maps and lists of the gate's marks that are gone altogether, with the marks that were in them.
  - name: emptied
    expression: >
      oldObject == null || request.userInfo.username == 'system:serviceaccount:distlock-system:distlock-controller-manager' ? []
      : (!has(object.metadata.labels) && 'distlock.dev/gated' in oldObject.metadata.?labels.orValue({})
          ? [{'path': dyn('/metadata/labels'), 'marks': dyn({'distlock.dev/gated': oldObject.metadata.labels['distlock.dev/gated']})}] : [])
      + (!object.spec.template.?metadata.?annotations.hasValue() && 'distlock.dev/lock' in oldObject.spec.template.?metadata.?annotations.orValue({})
          ? [{'path': dyn('/spec/template/metadata/annotations'),
              'marks': dyn({'distlock.dev/lock': oldObject.spec.template.metadata.annotations['distlock.dev/lock']})}]
            + oldObject.spec.template.metadata.annotations.filter(k, k.contains('distlock.dev/')).map(k, {
              'path': dyn('/spec/template/metadata/annotations/' + k.replace('/', '~1')),
              'marks': dyn(oldObject.spec.template.metadata.annotations[k])}) : [])
      + lists.range(object.spec.template.spec.containers.size())
          .filter(i, object.spec.template.spec.containers[i].?env.orValue([]).size() == 0)
          .map(i, {'path': dyn('/spec/template/spec/containers/' + string(i) + '/env'), 'marks': dyn(variables.environment.filter(m,
            oldObject.spec.template.spec.containers[?i].?env.orValue([]).exists(e, e.name == m.name)))})
      + lists.range(object.spec.template.spec.?initContainers.orValue([]).size())
          .filter(i, object.spec.template.spec.initContainers[i].?env.orValue([]).size() == 0)
          .map(i, {'path': dyn('/spec/template/spec/initContainers/' + string(i) + '/env'), 'marks': dyn(variables.environment.filter(m,
            oldObject.spec.template.spec.?initContainers[?i].?env.orValue([]).exists(e, e.name == m.name)))})
  # What each field manager owns of the spec, and where that stands.
  - name: managers
    expression: >
      lists.range(object.metadata.?managedFields.orValue([]).size()).map(i, {
        'path': dyn('/metadata/managedFields/' + string(i) + '/fieldsV1/f:spec'),
        'owns': dyn(dyn(object.metadata.managedFields[i]).?fieldsV1[?'f:spec'].orValue(dyn({})))})
  - name: fields
    expression: "['f:suspend', 'f:podReplacementPolicy']"
  - name: typed
    expression: >
      oldObject == null ? []
      : [{'path': dyn('/metadata/annotations/'), 'old': dyn(oldObject), 'new': dyn(object)},
         {'path': dyn('/spec/template/metadata/annotations/'), 'old': dyn(oldObject.spec.template), 'new': dyn(object.spec.template)}]
        .map(m, m.new.?metadata.?annotations.orValue({})
          .filter(k, k.startsWith('distlock.dev/') && m.new.metadata.annotations[?k] != m.old.?metadata.?annotations[?k])
          .map(k, {'path': string(m.path), 'key': string(k), 'value': string(m.new.metadata.annotations[k])})).flatten()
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
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >
        variables.changed.map(f, JSONPatch{op: 'add', path: f.path, value: f.old})
        + variables.canonical.map(c, JSONPatch{op: 'add', path: c.path + jsonpatch.escapeKey(c.key), value: c.value})
        + variables.emptied.map(m, JSONPatch{op: 'add', path: m.path, value: m.marks})
        + variables.managers.filter(m, variables.fields.exists(f, f in m.owns)).map(m,
          m.owns.all(f, f in variables.fields)
          ? [JSONPatch{op: 'remove', path: m.path}]
          : variables.fields.filter(f, f in m.owns).map(f, JSONPatch{op: 'remove', path: m.path + '/' + f})).flatten()
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: distlock-keep-jobs
spec:
  policyName: distlock-keep-jobs
