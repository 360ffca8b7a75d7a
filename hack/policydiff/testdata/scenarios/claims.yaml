parts:
- &claim {apiVersion: distlock.dev/v1alpha1, kind: LockClaim, metadata: {name: claim-p1}, spec: {lockName: ledger}}
- &timedClaim {<<: *claim, metadata: {name: claim-p1, annotations: {distlock.dev/hold-for: 90s}}, spec: {lockName: ledger, holdSeconds: 60}}
- &granted {conditions: [{type: Granted, status: "True", reason: Granted}]}
scenarios:
- name: write of a claim
  weight: 8
  requests:
  - object: *claim
  - {oldObject: *claim, object: *claim}
  - {oldObject: *timedClaim, object: *timedClaim}
  themes:
  - [object field spec.lockName, object field spec.mode, object field spec.ifHeld, object annotation distlock.dev/done]
  - [object annotation distlock.dev/user, object annotation distlock.dev/declared-user, object annotation distlock.dev/reason, object annotation distlock.dev/link]
  - [object annotation distlock.dev/hold-for, object field spec.holdSeconds, object field spec.leaseDurationSeconds]
  - [object field spec.once, object annotation distlock.dev/for, object annotation distlock.dev/done]
  - [object annotation distlock.dev/mode, object field spec.client, object annotation distlock.io/lock]
  - - request field podUID
    - request field authorized
    - object field metadata.name
    - object field spec.client
    - object annotation distlock.dev/released-token
    - object annotation distlock.dev/pause-reason

- name: deletion of a claim
  weight: 3
  requests:
  - oldObject: {<<: *claim, metadata: {name: member, annotations: {distlock.dev/for: Job/shop/report}}, status: *granted}
  - oldObject: {<<: *claim, metadata: {name: once, annotations: {distlock.dev/done: "true"}}, spec: {lockName: ledger, once: report}, status: *granted}
  themes:
  - [request field user, request field conditional, request field namespaceTerminating, object annotation distlock.dev/for, object field spec.lockName]
  - [object field status.conditions.*.type, object field status.conditions.*.status, object field status.conditions.*.reason, object field status.conditions]
  - [object field spec.once, object annotation distlock.dev/done, request field podUID]
