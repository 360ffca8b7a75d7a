# Requests for TestCost_LargeObjects, which enlarges each of their maps and lists in turn. Together, they match every policy for
# Jobs, CronJobs, pods and claims.
parts:
  owners: &owners
  - {kind: CronJob, name: nightly, controller: true}
  managers: &managers
  - {manager: kubectl, operation: Apply, fieldsV1: {"f:spec": {"f:suspend": {}}}}
  conditions: &conditions
  - {type: Suspended, status: "False"}
  gatedLabels: &gatedLabels
    distlock.dev/gated: "true"
  podSpec: &podSpec
    initContainers:
    - {name: init, command: [acquire, --until-ready], args: [--key=$(POD)], env: [{name: POD}]}
    containers:
    - name: main
      env:
      - {name: DISTLOCK_NAME, value: ledger}
      - {name: DISTLOCK_FENCING_TOKEN, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['distlock.dev/fencing-token']"}}}
      - {name: DISTLOCK_SLOT}
  gatedJob: &gatedJob
    metadata:
      annotations: {distlock.dev/lock: ledger, distlock.dev/mode: Shared}
      labels: *gatedLabels
      ownerReferences: *owners
      managedFields: *managers
    spec:
      suspend: true
      template:
        metadata: {annotations: {distlock.dev/lock: ledger}, labels: *gatedLabels}
        spec: *podSpec
    status: {conditions: *conditions}
  correctedJob: &correctedJob
    metadata:
      annotations: {distlock.dev/lock: books, distlock.dev/ahead: 1m}
      labels: *gatedLabels
      ownerReferences: *owners
      managedFields: *managers
    spec:
      template:
        metadata: {annotations: {distlock.dev/lock: books}, labels: *gatedLabels}
        spec: *podSpec
    status: {conditions: *conditions}
  cronJob: &cronJob
    metadata:
      annotations:
        distlock.dev/lock: ledger
        distlock.dev/once: report
      labels: {app: books}
      ownerReferences: *owners
      managedFields: *managers
    spec:
      schedule: "0 * * * *"
      jobTemplate:
        metadata: {annotations: {distlock.dev/lock: ledger}, labels: {app: books}}
        spec:
          template:
            metadata: {annotations: {cronjob.distlock.dev/lock: ledger, cronjob.distlock.dev/once: report}, labels: {app: books}}
            spec: *podSpec
    status: {active: [{name: nightly-1}]}
  podMetadata: &podMetadata
    annotations: {distlock.dev/lock: ledger, distlock.dev/fencing-token: "7", distlock.dev/slot: red, gate.distlock.dev/retry-interrupted: Always}
    labels: *gatedLabels
    ownerReferences: *owners
    managedFields: *managers
  runningPod: &runningPod
    metadata: *podMetadata
    spec: *podSpec
    status: {phase: Running, containerStatuses: [{state: {terminated: {exitCode: 0}}}]}
  claim: &claim
    metadata: {name: mine, annotations: {distlock.dev/reason: repair, distlock.dev/done: "True"}}
    spec: {lockName: ledger, once: report, holdSeconds: 60}
requests:
  new Job:
    operation: CREATE
    kind: {group: batch, kind: Job}
    object: *gatedJob
  misspelled Job:
    operation: UPDATE
    kind: {group: batch, kind: Job}
    object: &misspelledJob
      metadata: {annotations: {distlock.io/lock: ledger}, ownerReferences: *owners}
      spec: {template: {metadata: {annotations: {distlock.io/mode: Shared}}, spec: {containers: [{name: main}]}}}
    oldObject: *misspelledJob
  plain pod:
    operation: CREATE
    kind: {kind: Pod}
    object:
      metadata: {annotations: {distlock.dev/lock: ledger}, ownerReferences: *owners}
      spec: {restartPolicy: Never, containers: [{name: main}]}
  scheduled run:
    operation: CREATE
    kind: {group: batch, kind: Job}
    object:
      metadata:
        annotations: {batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-01-05T14:00:00Z"}
        ownerReferences: *owners
      spec: {template: {metadata: {annotations: {cronjob.distlock.dev/lock: ledger}}, spec: {containers: [{name: main}]}}}
  Job with a request in its pod template:
    operation: CREATE
    kind: {group: batch, kind: Job}
    object:
      metadata:
        annotations:
          kubectl.kubernetes.io/last-applied-configuration: '"annotations":{}'
        managedFields: *managers
      spec: {template: {metadata: {annotations: {distlock.dev/lock: ledger, gate.distlock.dev/promoted: "true"}}, spec: {containers: [{name: main}]}}}
  correction of a Job:
    operation: UPDATE
    kind: {group: batch, kind: Job}
    object: *correctedJob
    oldObject: *gatedJob
  update of a running Job:
    operation: UPDATE
    kind: {group: batch, kind: Job}
    object: &runningJob
      metadata: {annotations: {distlock.dev/lock: ledger}, labels: *gatedLabels}
      spec: {template: {metadata: {annotations: {distlock.dev/fencing-token: "7"}}, spec: {containers: [{name: main}]}}}
      status: {conditions: *conditions}
    oldObject: *runningJob
  status of a Job:
    operation: UPDATE
    kind: {group: batch, kind: Job}
    subResource: status
    object: *correctedJob
    oldObject: *gatedJob
  new CronJob:
    operation: CREATE
    kind: {group: batch, kind: CronJob}
    object: *cronJob
  update of a CronJob:
    operation: UPDATE
    kind: {group: batch, kind: CronJob}
    object: *cronJob
    oldObject: *cronJob
  status of a CronJob:
    operation: UPDATE
    kind: {group: batch, kind: CronJob}
    subResource: status
    object: {metadata: {annotations: {distlock.dev/lock: ledger, note: new}}}
    oldObject: {metadata: {annotations: {distlock.dev/lock: ledger}}}
  new pod:
    operation: CREATE
    kind: {kind: Pod}
    object: *runningPod
  finished work of a pod:
    operation: UPDATE
    kind: {kind: Pod}
    subResource: status
    object: *runningPod
    oldObject: *runningPod
  success of a pod:
    operation: UPDATE
    kind: {kind: Pod}
    subResource: status
    object: {metadata: *podMetadata, status: {phase: Succeeded, conditions: *conditions}}
    oldObject: {metadata: *podMetadata}
  new Deployment:
    operation: CREATE
    kind: {group: apps, kind: Deployment}
    object:
      metadata: {annotations: {distlock.dev/lock: ledger}}
      spec: {template: {metadata: {annotations: {distlock.dev/lock: ledger}}, spec: *podSpec}}
  new claim:
    operation: CREATE
    kind: {group: distlock.dev, kind: LockClaim}
    object: *claim
  deletion of a member's claim:
    operation: DELETE
    namespace: east
    kind: {group: distlock.dev, kind: LockClaim}
    oldObject:
      metadata: {name: invoices, annotations: {distlock.dev/for: Job/payments/invoices}}
      spec: {lockName: payments/ledger}
  update of a claim:
    operation: UPDATE
    kind: {group: distlock.dev, kind: LockClaim}
    object: *claim
    oldObject: *claim
