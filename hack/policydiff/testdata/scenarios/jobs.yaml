# scenario.go describes this format. The anchors under "parts" are only for the scenarios below.
parts:
- &gatedLabels {distlock.dev/gated: "true"}
- &locked {distlock.dev/lock: ledger}
- &gatedMetadata {annotations: *locked, labels: *gatedLabels}
- &waitingSpec {suspend: true, podReplacementPolicy: Failed, template: {metadata: *gatedMetadata}}
- &waitingJob {kind: Job, metadata: *gatedMetadata, spec: *waitingSpec}
- &runningJob
  kind: Job
  metadata: *gatedMetadata
  spec:
    suspend: false
    podReplacementPolicy: Failed
    template: {metadata: {annotations: {<<: *locked, distlock.dev/fencing-token: "7"}, labels: *gatedLabels}}
  status: {startTime: "2026-04-01T00:00:00Z"}
- &heldBackJob
  kind: Job
  metadata: {annotations: {<<: *locked, distlock.dev/rejected: held back by its manifest}, labels: *gatedLabels}
  spec: *waitingSpec
- &promotedJob
  kind: Job
  metadata: {annotations: {<<: *locked, distlock.dev/mode: Shared}, labels: *gatedLabels}
  spec:
    <<: *waitingSpec
    template: {metadata: {annotations: {<<: *locked, distlock.dev/mode: Shared, gate.distlock.dev/promoted: "true"}, labels: *gatedLabels}}
- &plainJob {kind: Job, spec: {template: {}}}
- &correctedJob {<<: *waitingJob, metadata: {annotations: {distlock.dev/lock: books}, labels: *gatedLabels}}
- &controller system:serviceaccount:distlock-system:distlock-controller-manager

- &run
  - job annotation batch.kubernetes.io/cronjob-scheduled-timestamp
  - job annotation cronjob.kubernetes.io/instantiate
  - object field metadata.ownerReferences
  - object field metadata.managedFields
  - request field user
- &inheritance
  - job annotation distlock.dev/lock
  - pod annotation distlock.dev/lock
  - pod annotation cronjob.distlock.dev/lock
  - pod annotation cronjob.distlock.dev/overrides.lock
  - job annotation distlock.dev/mode
  - pod annotation cronjob.distlock.dev/mode
  - pod annotation cronjob.distlock.dev/overrides.mode
- &once
  - job annotation distlock.dev/once
  - pod annotation distlock.dev/once
  - pod annotation cronjob.distlock.dev/once
  - pod annotation cronjob.distlock.dev/overrides.once
  - job annotation gate.distlock.dev/own-once
  - job annotation batch.kubernetes.io/cronjob-scheduled-timestamp
- &podRequest
  - any annotation distlock.dev/lock
  - any annotation distlock.dev/mode
  - pod annotation distlock.dev/mode
  - pod annotation distlock.dev/wait-timeout
  - pod annotation gate.distlock.dev/promoted
  - pod label distlock.dev/gated
- &kueue
  - job label kueue.x-k8s.io/queue-name
  - pod label kueue.x-k8s.io/queue-name
  - any label kueue.x-k8s.io/priority-class
  - any label kueue.x-k8s.io/max-exec-time-seconds
  - pod annotation gate.distlock.dev/queue
  - job field spec.podReplacementPolicy
  - job field spec.suspend
- &holdingBack
  - job field spec.suspend
  - job annotation distlock.dev/rejected
  - any label distlock.dev/gated
  - object field metadata.managedFields
  - request field fieldManager
- &mistakes
  - any annotation distlock.io/lock
  - any annotation dist-lock.dev/mode
  - any annotation dist-lock-ttl
  - any annotation distlock.dev/locks
  - any annotation example.com/lock
  - any annotation district
- &unknownKeys
  - any annotation distlock.dev/unknown
  - any annotation distlock.dev/if-done
  - any label distlock.dev/lock
  - any label distlock.dev/gated
  - any annotation distlock.dev/lock
- &cutOff
  - any annotation b
  - any annotation description
  - any annotation example.com/empty
  - object field metadata.ownerReferences
- &earlierHold
  - any annotation distlock.dev/queued-at
  - any annotation distlock.dev/queue-order
  - any annotation distlock.dev/revoked-token
  - any annotation distlock.dev/sequence
  - any annotation gate.distlock.dev/resumed-at
  - pod annotation distlock.dev/fencing-token
  - pod annotation distlock.dev/slot
  - pod annotation gate.distlock.dev/scheduled-time
- &environment
  - pod field spec.containers
  - pod field spec.containers.*.env
  - pod field spec.initContainers
  - pod field spec.initContainers.*.env

scenarios:
- name: new Job
  weight: 14
  examples: [gate-jobs, gate-late-jobs]
  requests:
  - object: *plainJob
  - object: *waitingJob
  themes:
  - *run
  - *inheritance
  - *once
  - *podRequest
  - *kueue
  - *holdingBack
  - *mistakes
  - *unknownKeys
  - *cutOff
  - *earlierHold
  - [job annotation helm.sh/hook, job annotation helm.sh/hook-delete-policy, object field metadata.managedFields, job annotation gate.distlock.dev/helm-hook]

- name: new run
  weight: 4
  requests:
  - user: system:serviceaccount:kube-system:cronjob-controller
    object: &scheduledRun
      kind: Job
      metadata:
        annotations: {batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-01-01T03:00:00Z", cronjob.kubernetes.io/instantiate: manual}
        ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: nightly, controller: true}]
        managedFields: [{manager: kube-controller-manager, operation: Update}]
      spec: {template: {metadata: {annotations: {cronjob.distlock.dev/lock: ledger}}}}
  - object: *scheduledRun
  themes:
  - *run
  - *run
  - *inheritance
  - [job annotation distlock.dev/supersede, job annotation helm.sh/hook, object field metadata.managedFields, job annotation distlock.dev/once]

- name: options of a new Job
  weight: 12
  requests:
  - object: *waitingJob
  - object: {<<: *waitingJob, metadata: {annotations: {<<: *locked, distlock.dev/once: report}, labels: *gatedLabels}}
  - object: {<<: *waitingJob, metadata: {annotations: {distlock.dev/lock: "a,b"}, labels: *gatedLabels}}
  - object: *promotedJob
  themes:
  - [job annotation distlock.dev/lock, job annotation distlock.dev/during-pause, job annotation distlock.dev/permits]
  - [job annotation distlock.dev/mode, job annotation distlock.dev/permits, job annotation distlock.dev/if-held]
  - [job annotation distlock.dev/wait-timeout, job annotation distlock.dev/ahead, job annotation distlock.dev/if-held, job annotation distlock.dev/if-outdated]
  - [job annotation distlock.dev/supersede, job annotation distlock.dev/supersede-running, job annotation distlock.dev/if-held]
  - [job annotation distlock.dev/once, job field spec.ttlSecondsAfterFinished, job field spec.completions, job field spec.parallelism, request field user]
  - [job field spec.manualSelector, job field spec.managedBy, job label jobset.sigs.k8s.io/jobset-name, job field spec.podFailurePolicy]
  - *cutOff
  - *environment
  - *run

- name: applied Job
  weight: 6
  requests:
  - object: *waitingJob
  - object: *promotedJob
  - object: *heldBackJob
  themes:
  - - job annotation kubectl.kubernetes.io/last-applied-configuration
    - job annotation distlock.dev/lock
  - - object field metadata.managedFields
    - job annotation gate.distlock.dev/applied
    - pod annotation gate.distlock.dev/retry-interrupted
    - pod label kueue.x-k8s.io/queue-name
  - - job annotation gate.distlock.dev/replaced-lock
    - job annotation gate.distlock.dev/respelled
    - pod annotation distlock.dev/lock
    - object field metadata.ownerReferences
    - job field spec.podFailurePolicy

- name: update of a Job
  weight: 22
  updates: new Job
  examples: [keep-jobs]
  requests:
  - {oldObject: *plainJob, object: *plainJob}
  - {oldObject: *waitingJob, object: *waitingJob}
  - {oldObject: *runningJob, object: *runningJob}
  - {oldObject: *heldBackJob, object: *heldBackJob}
  - {oldObject: *promotedJob, object: *promotedJob}
  themes:
  - *run
  - *inheritance
  - *once
  - *podRequest
  - *kueue
  - *holdingBack
  - *holdingBack
  - *mistakes
  - *unknownKeys
  - *earlierHold
  - *environment
  - &progress [job field status.startTime, job field status.conditions, job field spec.suspend, pod annotation distlock.dev/fencing-token, any annotation distlock.dev/mode]
  - [any annotation distlock.dev/ahead, job annotation distlock.dev/ahead, job annotation distlock.dev/queued-at, job annotation gate.distlock.dev/resumed-at, job annotation distlock.dev/rejected]
  - [pod label controller-uid, pod label batch.kubernetes.io/controller-uid, job label jobset.sigs.k8s.io/jobset-name, job field spec.podReplacementPolicy]

- name: correction of a Job
  weight: 8
  requests:
  - {oldObject: *waitingJob, object: *correctedJob}
  - oldObject: *promotedJob
    object:
      <<: *promotedJob
      spec:
        <<: *waitingSpec
        template: {metadata: {annotations: {distlock.dev/lock: books, distlock.dev/mode: Shared, gate.distlock.dev/promoted: "true"}, labels: *gatedLabels}}
  themes:
  - *progress
  - *podRequest
  - *mistakes
  - *unknownKeys
  - *cutOff
  - *earlierHold
  - *run
  - [any annotation distlock.dev/once, job annotation distlock.dev/if-held, pod annotation distlock.dev/if-held, job annotation distlock.dev/rejected]

- name: suspension of a Job
  weight: 6
  requests:
  - {oldObject: *waitingJob, object: *waitingJob}
  - {oldObject: *runningJob, object: *runningJob}
  - {oldObject: *heldBackJob, object: *heldBackJob}
  - fieldManager: kubectl
    oldObject: *heldBackJob
    object:
      <<: *heldBackJob
      metadata:
        annotations: {<<: *locked, distlock.dev/rejected: held back by its manifest}
        labels: *gatedLabels
        managedFields: [{manager: kubectl, operation: Apply, fieldsV1: {"f:spec": {"f:template": {}}}}]
  themes:
  - [request field fieldManager, job annotation kubectl.kubernetes.io/last-applied-configuration, job annotation gate.distlock.dev/suspension-ignored]
  - [job field spec.suspend, request field user, job annotation distlock.dev/rejected, job field status.conditions]
  - [object field metadata.finalizers, object field metadata.ownerReferences, job label app, job field spec.parallelism, job annotation distlock.dev/ahead]
  - [object field metadata.managedFields, object field metadata.managedFields.*.operation, object field metadata.managedFields.*.manager]

- name: status of a Job
  weight: 8
  examples: [gate-job-status]
  requests:
  - {subResource: status, oldObject: *runningJob, object: *runningJob}
  themes:
  - [job field status.active, job field status.terminating, job field status.succeeded, job field status.uncountedTerminatedPods, job field spec.parallelism]
  - [job field status.conditions, job field status.startTime, job field spec.suspend, job field spec.completions]
  - [job field status.conditions.*.type, job field status.conditions.*.status, job field status.conditions.*.reason]
  - - job annotation distlock.dev/lock
    - job annotation gate.distlock.dev/own-once
    - job label kueue.x-k8s.io/queue-name
    - job label distlock.dev/gated
    - job label app
    - job field status.conditions
  - *run

- name: controller's write of a Job
  weight: 3
  requests:
  - {user: *controller, oldObject: *waitingJob, object: *runningJob}
  - {user: *controller, oldObject: *plainJob, object: *waitingJob}
  - {user: *controller, oldObject: {<<: *waitingJob, metadata: {annotations: {distlock.dev/once: report}}}}
  - {user: *controller, oldObject: *waitingJob}
  themes:
  - [job annotation distlock.dev/if-held, job annotation distlock.dev/supersede, job field spec.suspend, job field status.startTime, pod annotation distlock.dev/fencing-token]
  - [any annotation distlock.dev/lock, pod annotation cronjob.distlock.dev/lock, job label distlock.dev/gated]
  - [job field spec.parallelism, job field spec.backoffLimit, object field metadata.ownerReferences, object field metadata.managedFields]
