---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: distlocks.distlock.dev
spec:
  group: distlock.dev
  names:
    kind: DistLock
    listKind: DistLockList
    plural: distlocks
    shortNames:
    - dl
    singular: distlock
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Owners of the holds.
      jsonPath: .status.holders[*].owner
      name: Holder
      type: string
    - description: The last fencing token.
      jsonPath: .status.fencingToken
      name: Token
      type: integer
    - description: When the leases end unless they are renewed; empty for a hold without
        a lease.
      jsonPath: .status.holders[*].expiryTime
      name: Expiry
      type: string
    - description: How many wait; may be some seconds old.
      jsonPath: .status.waiting
      name: Waiting
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          DistLock is a lock that Jobs, LockClaims and programs take in turns: those of its
          namespace, and of others that it allows. For a plain lock, create it with an empty
          spec. Who holds it, until when and with which fencing token is in its status, so
          applying the manifest again never changes who holds it.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            default: {}
            description: The settings of the lock; written by its users.
            properties:
              allowedNamespaces:
                description: |-
                  Names of other namespaces, at most 64. Jobs there, and LockClaims without a lease,
                  may take this lock if they ask for it as NAMESPACE/NAME. For everybody else there,
                  it does not seem to exist.
                items:
                  maxLength: 63
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              capacity:
                description: |-
                  Makes the lock a semaphore: how many permits Shared holds may use together. A
                  request without a mode is then Shared, and takes one permit. Without a
                  capacity such a request is Exclusive, and up to 256 Shared holds can share
                  the lock. If you lower the capacity, the holders keep their permits, and
                  nobody new is granted any until they fit.
                format: int32
                maximum: 1000000
                minimum: 1
                type: integer
              hub:
                description: |-
                  Makes this one lock with the lock of the same namespace and name in another
                  cluster, the hub: Jobs, and LockClaims without a lease, get it here when it is
                  their turn there. Set, change or remove this while the lock is free.
                properties:
                  lostAfterSeconds:
                    description: |-
                      How many seconds this cluster may be cut off from the hub before it stops its
                      Jobs, 300 to 86400. They count from when it last asked the hub, which may be a
                      third of that time earlier. When the Jobs had time to stop, the hub gives the lock
                      to others. A LockClaim keeps the lock, because nobody can stop its work.
                      By default Jobs run on, and the lock stays with this cluster until it is back, or
                      until an administrator deletes its LockClaims at the hub.
                    format: int32
                    maximum: 86400
                    minimum: 300
                    type: integer
                  name:
                    description: |-
                      The name of its kubeconfig in the Secret distlock-hubs of the controller's
                      namespace.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              leaseDurationSeconds:
                default: 15
                description: |-
                  How many seconds a leased hold lasts if it is not renewed, 3 to 3600. A
                  holder may ask for another lease. The hold of a Job, or of a LockClaim
                  without a lease, has none: it lasts as long as the Job or the claim.
                format: int32
                maximum: 3600
                minimum: 3
                type: integer
              lockDelaySeconds:
                description: |-
                  How many seconds the lock stays closed after a lease has expired, 0 to 3600.
                  This gives whatever the lost holder started time to end. A release does not
                  close the lock.
                format: int32
                maximum: 3600
                minimum: 0
                type: integer
              maxHoldSeconds:
                description: |-
                  Revokes a hold after so many seconds, 1 to 2592000 (30 days). The controller
                  counts from when it first saw the hold. Without this, a hold may last for
                  ever.
                format: int32
                maximum: 2592000
                minimum: 1
                type: integer
              minFencingToken:
                description: |-
                  No fencing token is smaller. The controller sets this for a lock that it makes
                  for a key, if the tokens of the lock with perKey were raised.
                format: int64
                maximum: 9223372036854775000
                minimum: 1
                type: integer
              minHoldSeconds:
                description: |-
                  If a hold ends within so many seconds after its grant, 0 to 3600, the lock
                  stays closed for the rest of that time. Use this for runs that are shorter
                  than the difference between the clocks of those who start them.
                format: int32
                maximum: 3600
                minimum: 0
                type: integer
              perKey:
                description: |-
                  Makes a lock for each key: whoever asks for the lock orders.4711 gets it, if
                  there is a lock orders with perKey. The controller makes it on first use, with
                  the settings of orders, and removes it when it has not been used for a while.
                  Later changes to allowedNamespaces and hub also apply to existing keys.
                type: boolean
              remember:
                description: |-
                  How much finished work the lock remembers, 1 to 100, so that it is done only
                  once: see the annotation distlock.dev/once. The oldest is forgotten first. Named
                  work and CronJob ticks each have this limit, so neither evicts the other. Set
                  this while nobody of an earlier version of DistLock uses the lock: they can't
                  hold it any more.
                format: int32
                maximum: 100
                minimum: 1
                type: integer
              slots:
                description: |-
                  Names of what the lock guards, if there are several alike, such as test
                  devices: 1 to 256. Their number is the capacity. Each Shared hold gets as many
                  of them as it has permits, and an Exclusive one gets all. If you remove a
                  name, its holder keeps it. Set this while the lock is free and nobody of an
                  earlier version of DistLock uses it.
                items:
                  maxLength: 63
                  pattern: ^[A-Za-z0-9]([-A-Za-z0-9._]*[A-Za-z0-9])?$
                  type: string
                maxItems: 256
                minItems: 1
                type: array
                x-kubernetes-list-type: set
            type: object
            x-kubernetes-validations:
            - message: 'spec.capacity does not go with spec.slots: their number is
                the capacity; leave it out'
              rule: '!has(self.slots) || !has(self.capacity)'
            - message: 'spec.slots and spec.remember do not go with spec.hub: set
                them at the hub, and leave them out here'
              rule: '!has(self.hub) || !has(self.slots) && !has(self.remember)'
          status:
            description: |-
              Who holds the lock and who waits. The holders and the controller write it,
              always guarded by resourceVersion. Do not write it by hand.
            properties:
              closedSeconds:
                description: |-
                  How many seconds the lock stays closed. Each observer counts from when it
                  first saw this value together with this fencingToken. After that, anybody may
                  clear it. Written by whoever ends a hold early (spec.minHoldSeconds) or
                  expires one (spec.lockDelaySeconds).
                format: int32
                maximum: 3600
                minimum: 0
                type: integer
              done:
                description: |-
                  The work that has succeeded, the latest last, if spec.remember says so. With
                  spec.hub, the work that this cluster has done: the hub remembers that of all.
                items:
                  maxLength: 128
                  type: string
                maxItems: 200
                type: array
                x-kubernetes-list-type: atomic
              fencingToken:
                description: |-
                  The last fencing token. Each grant raises it. It never decreases, not even
                  when the lock is deleted and created again. One token is left out when the
                  lock closes.
                format: int64
                maximum: 9223372036854775000
                minimum: 0
                type: integer
              holders:
                description: |-
                  The holds: one Exclusive, or up to 256 Shared ones. Whoever grants the lock
                  adds a hold. The holder renews and removes it. The controller removes it when
                  its lease has expired or its object is gone.
                items:
                  description: |-
                    Hold is an owner's entry in a lock. If it has a leaseDurationSeconds, it is
                    leased, and ends unless it is renewed. Otherwise it is bound, and ends with the
                    object in ref.
                  properties:
                    acquireTime:
                      description: |-
                        When the hold was granted, by the clock of whoever granted it. For
                        information only.
                      format: date-time
                      type: string
                    expiryTime:
                      description: |-
                        renewTime plus the lease; absent on a bound hold. For information only: a
                        hold expires when an observer has seen no change of it for the lease and a
                        margin.
                      format: date-time
                      type: string
                    fencingToken:
                      description: |-
                        The fencing token. The holder sends it with each write, so that the resource
                        can refuse a lower one than it has seen. It is greater than every token that
                        was granted before under this lock's name.
                      format: int64
                      maximum: 9223372036854775000
                      minimum: 1
                      type: integer
                    leaseDurationSeconds:
                      description: The lease in seconds, 3 to 3600; absent on a bound
                        hold.
                      format: int32
                      maximum: 3600
                      minimum: 3
                      type: integer
                    mode:
                      description: Exclusive or Shared.
                      enum:
                      - Exclusive
                      - Shared
                      type: string
                    owner:
                      description: |-
                        The unique name of this acquisition: job/NAME/UID, claim/UID, or a name that
                        the client chose.
                      maxLength: 320
                      minLength: 1
                      type: string
                    permits:
                      description: |-
                        How many permits of spec.capacity a Shared hold takes; 1 for an Exclusive
                        one.
                      format: int32
                      maximum: 1000000
                      minimum: 1
                      type: integer
                    ref:
                      description: |-
                        The Job, LockClaim or Pod behind the hold. It is in the lock's namespace, or in
                        NAMESPACE if its apiVersion is distlock.dev/namespace/NAMESPACE.
                      properties:
                        apiVersion:
                          description: API version of the object, such as batch/v1.
                          maxLength: 253
                          type: string
                        kind:
                          description: 'Kind of the object: Job, LockClaim, Pod, or
                            the DistLock of a session.'
                          maxLength: 63
                          type: string
                        name:
                          description: Name of the object.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                          type: string
                        uid:
                          description: UID of the object.
                          type: string
                      required:
                      - apiVersion
                      - kind
                      - name
                      - uid
                      type: object
                    renewTime:
                      description: |-
                        When the hold was last renewed, or granted, by the clock of the holder. Each
                        renewal makes it later. Observers only check whether it has changed.
                      format: date-time
                      type: string
                    revokeTime:
                      description: |-
                        When the holder was asked to stop. After that, the hold cannot be renewed.
                        Written by the controller (spec.maxHoldSeconds) or by an administrator.
                      format: date-time
                      type: string
                  required:
                  - acquireTime
                  - fencingToken
                  - mode
                  - owner
                  - permits
                  - renewTime
                  type: object
                  x-kubernetes-map-type: atomic
                  x-kubernetes-validations:
                  - message: a hold keeps its mode and permits
                    rule: self.fencingToken != oldSelf.fencingToken || (self.mode
                      == oldSelf.mode && self.permits == oldSelf.permits)
                  - message: a hold with a revokeTime keeps it and cannot be renewed
                    rule: self.fencingToken != oldSelf.fencingToken || !has(oldSelf.revokeTime)
                      || (has(self.revokeTime) && self.renewTime == oldSelf.renewTime)
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - owner
                x-kubernetes-list-type: map
              lastClient:
                description: |-
                  The client of the last waiter that was granted the lock, or empty. It is a
                  selectable field, so one watch is enough for all waiters of a program.
                maxLength: 63
                type: string
              lastGranted:
                description: |-
                  The owner of the last hold that was granted. It is a selectable field, so a
                  waiter can watch for its own name. It only wakes the waiter. Who holds the
                  lock is in holders.
                maxLength: 320
                type: string
              lastSlot:
                description: |-
                  The slot that was granted last. The search for a free one begins behind it, so
                  that each rests for as long as possible.
                maxLength: 63
                type: string
              queue:
                description: |-
                  The first waiters, at most 16, with the next one first. The controller orders
                  and refills the queue. Whoever releases the lock grants it to the first.
                items:
                  description: Waiter is a request in a lock's queue. It has what
                    its Hold will have.
                  properties:
                    client:
                      description: The client of the LockClaim that waits (see LockClaimSpec.Client).
                      maxLength: 63
                      type: string
                    leaseDurationSeconds:
                      description: The lease in seconds, 3 to 3600; absent when the
                        hold will be bound.
                      format: int32
                      maximum: 3600
                      minimum: 3
                      type: integer
                    mode:
                      description: Exclusive or Shared.
                      enum:
                      - Exclusive
                      - Shared
                      type: string
                    owner:
                      description: The unique name of the acquisition, which becomes
                        the Hold's owner.
                      maxLength: 320
                      minLength: 1
                      type: string
                    permits:
                      description: How many permits a Shared request wants; 1 for
                        an Exclusive one.
                      format: int32
                      maximum: 1000000
                      minimum: 1
                      type: integer
                    ref:
                      description: |-
                        The Job or LockClaim that waits. It is in the lock's namespace, or in NAMESPACE
                        if its apiVersion is distlock.dev/namespace/NAMESPACE.
                      properties:
                        apiVersion:
                          description: API version of the object, such as batch/v1.
                          maxLength: 253
                          type: string
                        kind:
                          description: 'Kind of the object: Job, LockClaim, Pod, or
                            the DistLock of a session.'
                          maxLength: 63
                          type: string
                        name:
                          description: Name of the object.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                          type: string
                        uid:
                          description: UID of the object.
                          type: string
                      required:
                      - apiVersion
                      - kind
                      - name
                      - uid
                      type: object
                  required:
                  - mode
                  - owner
                  - permits
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              queuedWithCapacity:
                description: |-
                  Whether the lock had a capacity or slots when queue was written. If it has neither
                  now, a handover grants the lock exclusively until the controller rewrites queue.
                type: boolean
              rules:
                description: |-
                  Which rules the last writer knows. An earlier version of DistLock leaves this
                  out, and would lose what it doesn't know. So its writes are refused on a lock
                  with spec.remember, slots or minFencingToken.
                format: int32
                minimum: 2
                type: integer
              slots:
                description: Who has which of spec.slots.
                items:
                  description: HeldSlot is a slot that a hold has.
                  properties:
                    name:
                      description: The name in spec.slots.
                      maxLength: 63
                      minLength: 1
                      type: string
                    owner:
                      description: The owner of the hold.
                      maxLength: 320
                      minLength: 1
                      type: string
                  required:
                  - name
                  - owner
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              waiting:
                description: |-
                  How many wait, including those for which queue has no room. Written by the
                  controller; may be some seconds old.
                format: int32
                minimum: 0
                type: integer
            type: object
        type: object
        x-kubernetes-validations:
        - message: 'status.fencingToken must not decrease: write back the status as
            it was read'
          rule: '(has(self.status) && has(self.status.fencingToken) ? self.status.fencingToken
            : 0) >= (has(oldSelf.status) && has(oldSelf.status.fencingToken) ? oldSelf.status.fencingToken
            : 0)'
        - message: 'status.holders: a new hold must carry status.fencingToken, raised
            in the same write'
          rule: '!has(self.status) || !has(self.status.holders) || (self.status.holders.all(h,
            h.fencingToken <= (has(oldSelf.status) && has(oldSelf.status.fencingToken)
            ? oldSelf.status.fencingToken : 0) || h.fencingToken == (has(self.status.fencingToken)
            ? self.status.fencingToken : 0)) && (has(oldSelf.status) && has(oldSelf.status.holders)
            ? sets.contains(oldSelf.status.holders.map(o, [string(o.fencingToken),
            o.owner]), self.status.holders.map(h, h.fencingToken <= (has(oldSelf.status)
            && has(oldSelf.status.fencingToken) ? oldSelf.status.fencingToken : 0),
            [string(h.fencingToken), h.owner])) : self.status.holders.all(h, h.fencingToken
            > (has(oldSelf.status) && has(oldSelf.status.fencingToken) ? oldSelf.status.fencingToken
            : 0))))'
        - message: 'status.holders: an Exclusive hold must be alone'
          rule: '!has(self.status) || !has(self.status.holders) || self.status.holders.size()
            <= 1 || self.status.holders.all(h, h.mode == ''Shared'')'
        - message: 'status.holders: the permits of the Shared holds must add up to
            at most spec.capacity when one is granted'
          rule: '!has(self.status) || !has(self.status.holders) || !has(self.spec)
            || !has(self.spec.capacity) || self.status.holders.all(h, h.mode == ''Exclusive''
            || h.fencingToken <= (has(oldSelf.status) && has(oldSelf.status.fencingToken)
            ? oldSelf.status.fencingToken : 0)) || self.status.holders.map(h, h.permits).sum()
            <= self.spec.capacity'
        - message: 'spec.remember and spec.slots: set or remove them while the lock
            is free; if they did not change, what writes this is too old for them:
            update it'
          rule: '((has(self.spec) && (has(self.spec.remember) || has(self.spec.slots)
            || has(self.spec.minFencingToken) || has(self.spec.hub))) ? (has(self.status)
            && has(self.status.rules)) || (!(has(self.status) && has(self.status.holders)
            && self.status.holders.size() > 0) && !(has(oldSelf.status) && has(oldSelf.status.rules)))
            : !((has(oldSelf.spec) && (has(oldSelf.spec.remember) || has(oldSelf.spec.slots)
            || has(oldSelf.spec.minFencingToken) || has(oldSelf.spec.hub))) && (has(oldSelf.status)
            && has(oldSelf.status.holders) && oldSelf.status.holders.size() > 0)))
            && ((has(self.spec) && has(self.spec.slots)) == (has(oldSelf.spec) &&
            has(oldSelf.spec.slots)) || !(has(oldSelf.status) && has(oldSelf.status.holders)
            && oldSelf.status.holders.size() > 0))'
        - message: 'spec.hub: set, change or remove it while the lock is free'
          rule: '(has(self.spec) && has(self.spec.hub) ? [self.spec.hub] : []) ==
            (has(oldSelf.spec) && has(oldSelf.spec.hub) ? [oldSelf.spec.hub] : [])
            || !has(oldSelf.status) || !has(oldSelf.status.holders) || oldSelf.status.holders.size()
            == 0'
        - message: 'status.slots: each Shared hold must have as many as it has permits'
          rule: '!has(self.spec) || !has(self.spec.slots) || !has(self.status) ||
            !has(self.status.holders) || self.status.holders.exists(h, h.mode == ''Exclusive'')
            || self.status.holders.map(h, h.permits).sum() == (has(self.status.slots)
            ? self.status.slots.size() : 0)'
    selectableFields:
    - jsonPath: .status.lastGranted
    - jsonPath: .status.lastClient
    served: true
    storage: true
    subresources:
      status: {}
