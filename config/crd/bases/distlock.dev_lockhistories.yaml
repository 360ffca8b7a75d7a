---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: lockhistories.distlock.dev
spec:
  group: distlock.dev
  names:
    kind: LockHistory
    listKind: LockHistoryList
    plural: lockhistories
    singular: lockhistory
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: The start of the recorded period.
      jsonPath: .recordedSince
      name: Since
      type: date
    - description: The end of the recorded period.
      jsonPath: .recordedUntil
      name: Until
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          LockHistory records past holds of the DistLock with the same name, for kubectl distlock
          timeline. The controller writes it periodically, and it is deleted with its lock. No lock
          decision depends on it, so it is safe to delete.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          fencingToken:
            description: |-
              The fencing token of the lock at recordedUntil. A different current token indicates holds
              that are not recorded yet.
            format: int64
            type: integer
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          lockVersion:
            description: The resourceVersion of the lock at recordedUntil.
            format: int64
            type: integer
          metadata:
            type: object
          recordedSince:
            description: The start of the recorded period.
            format: date-time
            type: string
          recordedUntil:
            description: The end of the recorded period.
            format: date-time
            type: string
          turns:
            description: |-
              The holds, ordered by start time. When the list is full, the shortest and oldest entries are
              aggregated first.
            items:
              description: |-
                PastTurn is a recorded hold, an aggregate of several holds, or a gap in the record. Its times
                are those at which the controller observed each change.
              properties:
                fencingToken:
                  description: The fencing token.
                  format: int64
                  type: integer
                finishedAt:
                  description: When the holder's Job finished. Set only if the hold
                    lasted at least ten seconds longer.
                  format: date-time
                  type: string
                heldSince:
                  description: The time of the grant.
                  format: date-time
                  type: string
                holder:
                  description: The holder, such as Job/nightly. For an aggregate,
                    the holder of the longest hold.
                  maxLength: 128
                  type: string
                longest:
                  description: The duration of the longest hold in an aggregate.
                  type: string
                mode:
                  description: The mode of the hold; omitted for Exclusive.
                  enum:
                  - Exclusive
                  - Shared
                  type: string
                state:
                  description: Holding, Released, Expired, Revoked, Unknown, SummedUp
                    or Gap.
                  maxLength: 63
                  type: string
                turns:
                  description: The number of holds in an aggregate.
                  format: int64
                  type: integer
                until:
                  description: The time at which the hold ended, or an upper bound
                    if the end was not observed.
                  format: date-time
                  type: string
                waitingSince:
                  description: The time at which the request was queued, if it waited.
                  format: date-time
                  type: string
              required:
              - heldSince
              - state
              type: object
            maxItems: 128
            type: array
            x-kubernetes-list-type: atomic
        required:
        - fencingToken
        - lockVersion
        - recordedSince
        - recordedUntil
        type: object
    served: true
    storage: true
    subresources: {}
