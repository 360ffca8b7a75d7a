---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: lockclaims.distlock.dev
spec:
  group: distlock.dev
  names:
    kind: LockClaim
    listKind: LockClaimList
    plural: lockclaims
    shortNames:
    - lc
    singular: lockclaim
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.lockName
      name: Lock
      type: string
    - jsonPath: .status.conditions[?(@.type=="Granted")].status
      name: Granted
      type: string
    - jsonPath: .status.conditions[?(@.type=="Granted")].reason
      name: Reason
      type: string
    - jsonPath: .status.fencingToken
      name: Token
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          LockClaim is a place in a lock's queue, and then the hold itself. Create it, wait
          for its Granted condition (kubectl wait --for=condition=Granted), work, and
          delete it. Deleting it gives up the place or the hold.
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
            description: What the claim asks for; immutable.
            properties:
              aheadSeconds:
                description: |-
                  How many seconds earlier than it was created the claim is served, for urgent
                  work: at most 3600.
                format: int32
                maximum: 3600
                minimum: 0
                type: integer
              client:
                description: |-
                  A name that a program chooses for itself, at most 63 characters. When the
                  claim is granted the lock, the DistLock's status.lastClient has this name. So
                  the program needs only one watch, however many claims it has.
                maxLength: 63
                type: string
              ifHeld:
                description: |-
                  Wait, the default, or Skip. With Skip, a claim that is not granted the lock at
                  once does not wait: its Granted condition gets the reason LockHeld.
                enum:
                - Wait
                - Skip
                type: string
              leaseDurationSeconds:
                description: |-
                  The lease in seconds, 3 to 3600, if the holder renews its hold on the
                  DistLock itself, as the Go client does. Without it, the hold needs no
                  renewal: it is bound to the claim, and ends when the claim is deleted.
                format: int32
                maximum: 3600
                minimum: 3
                type: integer
              lockName:
                description: |-
                  The name of the DistLock, in the claim's namespace, or NAMESPACE/NAME if a lock
                  of another one allows that. If the claim wants several locks, up to 8, separate
                  their names by commas. It gets all of them or none.
                maxLength: 253
                minLength: 1
                pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?/)?[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*(,[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*){0,7}$
                type: string
              mode:
                description: |-
                  Exclusive or Shared. The default is Shared on a lock with a capacity, and
                  Exclusive on one without.
                enum:
                - Exclusive
                - Shared
                type: string
              once:
                description: |-
                  Work that must succeed only once, such as a migration, if the lock remembers any (see
                  DistLockSpec.Remember). If it has succeeded before, the Granted condition gets the
                  reason AlreadyDone. When it succeeds, set the claim's annotation distlock.dev/done to
                  "true", wait until the condition says Lost, and delete the claim.
                maxLength: 128
                pattern: ^[A-Za-z0-9]([-A-Za-z0-9._]{0,98}[A-Za-z0-9])?(@[0-9]{1,20})?$
                type: string
              permits:
                description: |-
                  How many permits of the lock's capacity a Shared claim takes; by default one.
                  More than the capacity are never granted.
                format: int32
                maximum: 1000000
                minimum: 1
                type: integer
              renewSeconds:
                description: |-
                  How many seconds the claim lasts, 60 to 2592000 (30 days), unless its annotation
                  distlock.dev/renewed gets another value in that time. Then the controller deletes
                  it, and its hold ends. By default it lasts until somebody deletes it.
                format: int32
                maximum: 2592000
                minimum: 60
                type: integer
              waitTimeoutSeconds:
                description: |-
                  How many seconds the claim waits at most, up to 2592000 (30 days). Then its
                  Granted condition gets the reason WaitTimeout. By default it waits as long as
                  it takes.
                format: int32
                maximum: 2592000
                minimum: 1
                type: integer
            required:
            - lockName
            type: object
            x-kubernetes-validations:
            - message: 'spec is immutable: delete the LockClaim and create another'
              rule: self == oldSelf
            - message: 'spec.permits goes with mode Shared: leave it out, or set spec.mode
                to Shared'
              rule: '!has(self.mode) || self.mode == ''Shared'' || !has(self.permits)
                || self.permits == 1'
            - message: 'spec.permits goes with one lock, and spec.lockName names several:
                leave one of them out'
              rule: '!has(self.permits) || !self.lockName.contains('','')'
            - message: 'spec.lockName: a lock of another namespace is for a claim
                with one lock and without a lease'
              rule: '!self.lockName.contains(''/'') || (!self.lockName.contains('','')
                && !has(self.leaseDurationSeconds))'
            - message: spec.lockName must name each lock once
              rule: self.lockName.split(',').all(l, self.lockName.split(',').exists_one(m,
                m == l))
            - message: 'spec.ifHeld and spec.waitTimeoutSeconds go with a claim without
                a lease: who renews a hold deletes the claim to give up'
              rule: '!has(self.leaseDurationSeconds) || (!has(self.ifHeld) && !has(self.waitTimeoutSeconds))'
            - message: 'spec.waitTimeoutSeconds goes with waiting, and spec.ifHeld
                is Skip: leave one of them out'
              rule: '!has(self.waitTimeoutSeconds) || !has(self.ifHeld) || self.ifHeld
                != ''Skip'''
            - message: spec.once and spec.renewSeconds go with a claim on one lock,
                without a lease
              rule: '!has(self.leaseDurationSeconds) && !self.lockName.contains('','')
                || (!has(self.once) && !has(self.renewSeconds))'
          status:
            description: |-
              Whether the claim is granted. The controller writes this for a claim without a
              lease, for one on several locks, and for one that it can't delete. The holder of
              any other claim watches the lock itself.
            properties:
              conditions:
                description: |-
                  Granted is True while the claim holds the lock. Otherwise it is False, with
                  the reason Waiting, LockNotFound, TooManyPermits, LockHeld, WaitTimeout, AlreadyDone,
                  Revoked or Lost.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              fencingToken:
                description: The fencing token of the hold; absent until the claim
                  is granted.
                format: int64
                maximum: 9223372036854775000
                minimum: 0
                type: integer
              revokedToken:
                description: |-
                  The greatest fencing token that the controller withdrew before the claim was
                  granted, for example because another of its locks was held. The claim is only
                  granted with a greater token.
                format: int64
                maximum: 9223372036854775000
                minimum: 0
                type: integer
              slot:
                description: |-
                  The names of the claim's slots, separated by commas, if the lock has slots (see
                  DistLockSpec.Slots).
                maxLength: 16384
                type: string
            type: object
        required:
        - spec
        type: object
    selectableFields:
    - jsonPath: .spec.lockName
    served: true
    storage: true
    subresources:
      status: {}
