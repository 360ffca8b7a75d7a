parts:
- &lock {apiVersion: distlock.dev/v1alpha1, kind: DistLock, spec: {}}
- &parent {<<: *lock, spec: {perKey: true, remember: 2}}
- &key
  <<: *lock
  metadata:
    name: orders.4711
    ownerReferences: [{apiVersion: distlock.dev/v1alpha1, kind: DistLock, name: orders, controller: true}]
- &controller system:serviceaccount:distlock-system:distlock-controller-manager

# The pod p1 writes the status. Its holds and the others':
- &mine {owner: app/p1/a, ref: {kind: Pod, name: web, uid: p1}, mode: Shared, permits: 1, fencingToken: 5, leaseDurationSeconds: 15}
- &mineByName {owner: app/p1/a, mode: Shared, permits: 1, fencingToken: 5, leaseDurationSeconds: 15}
- &others {owner: app/p2/b, mode: Shared, permits: 1, fencingToken: 4, leaseDurationSeconds: 15}
- &next {owner: claim/next, ref: {kind: LockClaim, name: next, uid: c1}, mode: Shared, permits: 1, leaseDurationSeconds: 2, client: p2-x}
- &last {owner: job/last, ref: {kind: Job, name: last, uid: j1}, mode: Shared, permits: 2}
- &myEntry {owner: claim/mine, ref: {kind: LockClaim, name: claim-p1, uid: c2}, mode: Shared, permits: 1}
- &grantedNext {owner: claim/next, ref: {kind: LockClaim, name: next, uid: c1}, mode: Shared, permits: 1, fencingToken: 6, leaseDurationSeconds: 2}
- &free {<<: *lock, status: {fencingToken: 5}}
- &held {<<: *lock, status: {fencingToken: 5, holders: [*mine]}}
- &shared {<<: *lock, status: {fencingToken: 5, holders: [*others, *mineByName]}}
- &awaited {<<: *lock, status: {fencingToken: 5, holders: [*others, *mine], queue: [*next, *last]}}
- &write {subResource: status, podUID: p1}
- &holders
  - object field status.holders.*.owner
  - object field status.holders.*.ref
  - object field status.holders.*.fencingToken
  - request field podUID
scenarios:
- name: write of a lock
  weight: 6
  requests:
  - object: *lock
  - object: *key
  - {user: *controller, object: *key}
  - {user: *controller, oldObject: *key}
  - {user: *controller, oldObject: *key, object: *key}
  - {oldObject: *key, object: *key}
  - {oldObject: *parent, object: *parent}
  - {oldObject: *held, object: *held}
  - {oldObject: *held, object: {<<: *held, spec: {perKey: true}}}
  themes:
  - [request field user, object field metadata.name, object field metadata.managedFields, object field spec.capacity]
  - [object field metadata.ownerReferences.*.apiVersion, object field metadata.ownerReferences.*.kind, object field metadata.ownerReferences.*.controller]
  - [object field metadata.managedFields, object annotation kubectl.kubernetes.io/last-applied-configuration]
  - [object field spec.perKey, object field spec.hub, object field spec.leaseDurationSeconds, object field status.waiting, object field status.holders]
  - [object field spec.maxHoldPolicy, object field spec.maxHoldSeconds, object field spec.startTimeoutSeconds, object field spec.hub, object annotation distlock.dev/alert-after]

- name: deletion of a lock
  weight: 3
  requests:
  - oldObject: *free
  - oldObject: *parent
  - oldObject: *key
  themes:
  - [object field status.holders, request field namespaceTerminating, object field status.fencingToken, object field spec.hub]
  - [object annotation helm.sh/hook, object annotation argocd.argoproj.io/hook, object field status.done, object field spec.remember, object field spec.hub, request field namespaceTerminating]

- name: grant by a pod
  weight: 4
  requests:
  - {<<: *write, oldObject: *free, object: {<<: *lock, status: {fencingToken: 6, holders: [{<<: *mine, fencingToken: 6}], lastGranted: app/p1/a, lastClient: p1-x}}}
  - <<: *write
    oldObject: {<<: *lock, status: {fencingToken: 5, holders: [*others]}}
    object: {<<: *lock, status: {fencingToken: 6, holders: [*others, {<<: *mineByName, fencingToken: 6}]}}
  - <<: *write
    oldObject: {<<: *lock, spec: {slots: [red, blue]}, status: {fencingToken: 5}}
    object: {<<: *lock, spec: {slots: [red, blue]}, status: {fencingToken: 6, holders: [{<<: *mine, fencingToken: 6}], slots: [{name: red, owner: app/p1/a}]}}
  themes:
  - *holders
  - [object field status.slots, object field status.holders.*.mode, object field status.holders.*.permits, object field status.attributions]
  - [object field status.lastGranted, object field status.lastClient, request field podUID, request field authorized]
  - [object field status.fencingToken, object field spec.minFencingToken, object field status.closedSeconds]

- name: renewal or release by a pod
  weight: 5
  requests:
  - {<<: *write, oldObject: *held, object: *held}
  - {<<: *write, oldObject: *shared, object: *shared}
  - {<<: *write, oldObject: *held, object: *free}
  - <<: *write
    oldObject: {<<: *held, spec: {remember: 2, minHoldSeconds: 60}, status: {fencingToken: 5, holders: [*mine], done: [a]}}
    object: {<<: *lock, status: {fencingToken: 5, done: [a, b], closedSeconds: 60}}
  themes:
  - *holders
  - [object field status.closedSeconds, object field spec.minHoldSeconds, object field spec.lockDelaySeconds, object field status.holders]
  - [object field status.done, object field spec.remember, object field status.holders]
  - [object field status.pinned, object field status.tokenTimes, object field status.queuedWithCapacity, object field status.attributions, object field status.slots]

- name: handover by a pod
  weight: 7
  requests:
  - <<: *write
    oldObject: *awaited
    object: {<<: *lock, status: {fencingToken: 6, holders: [*others, *grantedNext], queue: [*last], lastGranted: claim/next, lastClient: p2-x}}
  - <<: *write
    oldObject: {<<: *lock, status: {fencingToken: 5, holders: [*mine], queue: [*next], queuedWithCapacity: true}}
    object: {<<: *lock, status: {fencingToken: 6, holders: [{<<: *grantedNext, mode: Exclusive}]}}
  - <<: *write
    oldObject: {<<: *lock, status: {fencingToken: 5, holders: [*mine], queue: [*last, *next]}}
    object: {<<: *lock, status: {fencingToken: 6, holders: [*grantedNext], queue: [*last]}}
  - <<: *write
    oldObject: {<<: *lock, spec: {capacity: 1}, status: {fencingToken: 5, queue: [*myEntry, *last, *next]}}
    object: {<<: *lock, spec: {capacity: 1}, status: {fencingToken: 5, queue: [*next]}}
  themes:
  - *holders
  - [object field status.holders.*.mode, object field status.holders.*.permits, object field status.holders.*.revokeTime, object field status.queuedWithCapacity]
  - [object field status.holders.*.leaseDurationSeconds, object field status.queue.*.leaseDurationSeconds]
  - [object field status.queue.*.owner, object field status.queue.*.ref, object field status.queue.*.mode, object field status.queue.*.permits, object field status.queue]
  - [object field spec.capacity, object field spec.slots, object field status.attributions, object field status.slots]
  - [object field status.lastGranted, object field status.lastClient, object field status.queue.*.client]

- name: controller's write of its webhook
  weight: 1
  requests:
  - user: *controller
    oldObject: &webhook
      apiVersion: admissionregistration.k8s.io/v1
      kind: MutatingWebhookConfiguration
      webhooks: [{name: one, failurePolicy: Fail, clientConfig: {caBundle: b2xk}}]
    object: *webhook
  themes:
  - [object field webhooks, object field webhooks.*.clientConfig, object field webhooks.*.failurePolicy]
