# In a namespace with the label distlock.dev/guard-holds: "true", a pod ends, renews, revokes and takes only holds of its
# own. Everybody who may write distlocks/status can do more than that elsewhere, because holders write it themselves.
#
# The API server says in which pod a service account's token is. A hold is a pod's own if it names the pod, or a LockClaim
# whose name ends with the pod's uid: distlock-guard-claims lets nobody else make such a claim. The controller may do all it
# does, and so may those with the verb oversee on distlocks.
#
# A lock has up to 256 holds. So nothing here compares each with each other one: holds keep their order, and new ones come
# last. waiting, lastSlot and rules are only hints, and free.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: distlock-guard-holds
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels: {distlock.dev/guard-holds: "true"}
    resourceRules:
    - apiGroups: [distlock.dev]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [distlocks/status]
  matchConditions:
  - name: not-the-controller
    expression: request.userInfo.username != 'system:serviceaccount:distlock-system:distlock-controller-manager'
  - name: not-an-overseer
    expression: >
      !authorizer.group('distlock.dev').resource('distlocks').namespace(request.namespace).name(request.name)
        .check('oversee').allowed()
  variables:
  - name: pod
    expression: request.userInfo.?extra[?'authentication.kubernetes.io/pod-uid'][?0].orValue('')
  - name: spec
    expression: dyn(oldObject).?spec.orValue({})
  - name: old
    expression: dyn(oldObject).?status.orValue({})
  - name: new
    expression: dyn(object).?status.orValue({})
  - name: token
    expression: int(variables.old.?fencingToken.orValue(0))
  - name: holders
    expression: variables.old.?holders.orValue([])
  - name: queue
    expression: variables.old.?queue.orValue([])
  # Owners of the caller's own holds and places in the queue.
  - name: mine
    expression: >
      (variables.holders + variables.queue).filter(h, variables.pod != '' && (
        !has(h.ref) ? h.owner.contains('/' + variables.pod + '/')
        : h.ref.kind == 'Pod' ? h.ref.uid == variables.pod
        : h.ref.kind == 'LockClaim' && h.ref.name.endsWith('-' + variables.pod))).map(h, h.owner)
  - name: kept
    expression: variables.new.?holders.orValue([]).filter(h, h.fencingToken <= variables.token)
  - name: granted
    expression: variables.new.?holders.orValue([]).filter(h, h.fencingToken > variables.token)
  - name: grantedTo
    expression: variables.granted.map(h, h.owner)
  # Owners in the queue, before and after the write.
  - name: waited
    expression: variables.queue.map(w, w.owner)
  - name: waiting
    expression: variables.new.?queue.orValue([]).map(w, w.owner)
  - name: permits
    expression: "has(variables.spec.slots) ? variables.spec.slots.size() : variables.spec.?capacity.orValue(1000000)"
  - name: capacityRemoved
    expression: variables.old.?queuedWithCapacity.orValue(false) && !has(variables.spec.capacity) && !has(variables.spec.slots)
  - name: closed
    expression: variables.old.?closedSeconds.orValue(0)
  - name: closes
    expression: variables.new.?closedSeconds.orValue(0)
  - name: done
    expression: variables.old.?done.orValue([])
  - name: does
    expression: variables.new.?done.orValue([])
  validations:
  - expression: >
      variables.holders.filter(h, !(h.owner in variables.mine)) == variables.kept.filter(h, !(h.owner in variables.mine))
    message: >-
      status.holders: in this namespace, only the holder ends, renews or revokes its hold, from its own pod; to do it for
      others, you need the verb oversee on distlocks
    reason: Forbidden
  - expression: >
      variables.kept.filter(h, h.owner in variables.mine)
        .all(h, variables.holders.exists(o, o.owner == h.owner && o.?ref == h.?ref))
    message: "status.holders: a hold keeps its ref; write it back as it was read"
    reason: Forbidden
  # Nobody takes the name of a Job or a claim: their holds come from the queue, which the controller writes.
  - expression: >
      variables.granted.all(h,
        variables.pod != '' && !h.owner.startsWith('claim/') && !h.owner.startsWith('job/')
          && (has(h.ref) ? h.ref.kind == 'Pod' && h.ref.uid == variables.pod : h.owner.contains('/' + variables.pod + '/'))
        || variables.queue.exists(w, w.owner == h.owner && w.?ref == h.?ref
          && (w.mode == h.mode && w.permits == h.permits || variables.capacityRemoved && h.mode == 'Exclusive' && h.permits == 1)
          && !has(h.revokeTime) && has(w.leaseDurationSeconds) == has(h.leaseDurationSeconds)
          && (!has(w.leaseDurationSeconds) || h.leaseDurationSeconds == w.leaseDurationSeconds
            || h.leaseDurationSeconds > w.leaseDurationSeconds && h.leaseDurationSeconds <= variables.new.holders.size() * 3 / 2)))
    message: >-
      status.holders: in this namespace, a pod takes a lock only for itself or for those in status.queue, as they are there;
      from outside of a pod, take it with a LockClaim without a lease, as kubectl distlock acquire does
    reason: Forbidden
  - expression: >
      variables.waiting.size() == 0 || variables.grantedTo.all(o, o in variables.waited
        && variables.waited.indexOf(o) < variables.waited.indexOf(variables.waiting[0]))
    message: "status.holders: others in status.queue come first; wait for your turn with a LockClaim"
    reason: Forbidden
  - expression: >
      variables.new.?queue.orValue([]) == variables.queue.filter(w, w.owner in variables.waiting)
      && variables.queue.all(w, w.owner in variables.waiting || w.owner in variables.mine
        || variables.new.?holders.orValue([]).exists(h, h.owner == w.owner)
        || w.mode == 'Shared' && w.permits > variables.permits)
    message: "status.queue: others leave it only when they hold the lock; to wait, create a LockClaim"
    reason: Forbidden
  # Earlier clients drop this field, so removing it is allowed.
  - expression: variables.old.?queuedWithCapacity.orValue(false) || !variables.new.?queuedWithCapacity.orValue(false)
    message: "status.queuedWithCapacity: only the controller sets it to true; write it back as it was read"
    reason: Forbidden
  # As in nextToken of internal/protocol/grant.go. So no write uses up more tokens than there are writes.
  - expression: >
      variables.new.?fencingToken.orValue(0) <= [variables.token + 1, int(oldObject.metadata.resourceVersion),
        int(variables.spec.?minFencingToken.orValue(0))].max()
    message: "status.fencingToken: must be the next token; to raise it further, you need the verb oversee on distlocks"
    reason: Forbidden
  - expression: >
      variables.closes == variables.closed || variables.closes > variables.closed
        && variables.kept.size() < variables.holders.size()
        && variables.closes <= [int(variables.spec.?minHoldSeconds.orValue(0)), int(variables.spec.?lockDelaySeconds.orValue(0))].max()
    message: >-
      status.closedSeconds: you close the lock only when you end your hold, and for no longer than spec.minHoldSeconds or
      spec.lockDelaySeconds; the controller opens it again
    reason: Forbidden
  - expression: variables.closes == 0 || variables.granted.size() == 0
    message: "status.holders: the lock is closed for a while (status.closedSeconds); wait until the controller opens it"
    reason: Forbidden
  # spec.remember limits named work and CronJob ticks (NAME@TIME) separately. Earlier clients apply it to the whole list.
  - expression: >
      variables.does == variables.done || variables.kept.size() < variables.holders.size()
        && variables.does.filter(d, !(d in variables.done)).size() == 1
        && (variables.does.size() == [variables.done.size() + 1, int(variables.spec.?remember.orValue(0))].min()
          || variables.does.filter(d, d.contains('@')) == variables.done.filter(d, d.contains('@'))
            && variables.does.filter(d, !d.contains('@')).size()
              == [variables.done.filter(d, !d.contains('@')).size() + 1, int(variables.spec.?remember.orValue(0))].min())
    message: "status.done: you add your work only when you end the hold under which it was done"
    reason: Forbidden
  - expression: >
      variables.old.?slots.orValue([]).filter(s, !(s.owner in variables.mine))
        == variables.new.?slots.orValue([]).filter(s, !(s.owner in variables.mine) && !(s.owner in variables.grantedTo))
      && (!has(variables.spec.slots) || variables.granted.all(h,
        variables.new.?slots.orValue([]).filter(s, s.owner == h.owner && s.name in variables.spec.slots).size()
          == (h.mode == 'Shared' ? h.permits : variables.spec.slots.size())))
    message: "status.slots: others keep theirs, and each new hold gets as many of spec.slots as it has permits"
    reason: Forbidden
  # When a client dies, the controller removes its places in the queue. This says which client that is.
  - expression: >
      variables.new.?lastGranted == variables.old.?lastGranted && variables.new.?lastClient == variables.old.?lastClient
      || variables.new.?lastGranted.orValue('') in variables.grantedTo
        && (!has(variables.new.lastClient)
          || variables.pod != '' && variables.new.lastClient.startsWith(variables.pod)
          || variables.queue.exists(w, w.owner == variables.new.lastGranted && w.?client == variables.new.?lastClient))
    message: "status.lastClient: must be the client of the hold in status.lastGranted, and begin with the uid of its pod"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: distlock-guard-holds
spec:
  policyName: distlock-guard-holds
  validationActions: [Deny]
