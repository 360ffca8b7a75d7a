parts:
- &locked {distlock.dev/lock: ledger}
- &copied {spec: {template: {metadata: {annotations: {cronjob.distlock.dev/lock: ledger}}}}}
- &cronJob {kind: CronJob, metadata: {annotations: *locked}, spec: {jobTemplate: *copied}}
- &inTemplate {kind: CronJob, spec: {jobTemplate: {<<: *copied, metadata: {annotations: *locked}}}}
- &inBoth
  kind: CronJob
  metadata: {annotations: *locked, managedFields: [{manager: kubectl, operation: Update}]}
  spec: {jobTemplate: {<<: *copied, metadata: {annotations: *locked}}}
- &plain {kind: CronJob, spec: {jobTemplate: {spec: {template: {}}}}}
- &active {<<: *cronJob, status: {active: [{name: nightly-1}]}}
- &themes
  - [object annotation distlock.dev/lock, job annotation distlock.dev/lock, object field metadata.managedFields]
  - [object annotation distlock.dev/mode, job annotation distlock.dev/mode, job annotation distlock.dev/lock, object field metadata.managedFields]
  - - any annotation distlock.dev/lock
    - pod annotation cronjob.distlock.dev/lock
    - pod annotation cronjob.distlock.dev/overrides.lock
    - pod annotation cronjob.distlock.dev/mode
    - object field metadata.deletionTimestamp
  - [object annotation distlock.dev/once, job annotation distlock.dev/once, object field spec.schedule, object field spec.successfulJobsHistoryLimit, request field user]
  - [any annotation distlock.dev/if-done, object annotation distlock.dev/if-done, any annotation distlock.dev/unknown, any label distlock.dev/lock, any label distlock.dev/gated]
  - [any annotation distlock.dev/supersede, object field spec.concurrencyPolicy, object field spec.suspend, request field fieldManager]
  - [any annotation distlock.io/lock, any annotation dist-lock-ttl, any annotation distlock.dev/locks, pod annotation distlock.dev/mode]
  - [any annotation b, any annotation description, object field metadata.ownerReferences, object annotation kubectl.kubernetes.io/last-applied-configuration]
  - - job annotation cronjob.kubernetes.io/instantiate
    - job annotation batch.kubernetes.io/cronjob-scheduled-timestamp
    - job annotation distlock.dev/rejected
    - job label kueue.x-k8s.io/queue-name
    - job field spec.podFailurePolicy
    - pod annotation gate.distlock.dev/promoted
scenarios:
- name: new CronJob
  weight: 8
  requests:
  - object: *cronJob
  - object: *inTemplate
  - object: *inBoth
  - object: *plain
  themes: *themes

- name: update of a CronJob
  weight: 12
  updates: new CronJob
  examples: [gate-cronjobs]
  requests:
  - {oldObject: *cronJob, object: *cronJob}
  - {oldObject: *cronJob, object: *plain}
  - {oldObject: *cronJob, object: *inBoth}
  - {oldObject: *inBoth, object: *inBoth}
  - {oldObject: *inBoth, object: *inTemplate}
  - {oldObject: *active, object: *active}
  themes: *themes

- name: active CronJob
  weight: 2
  requests:
  - {oldObject: *active, object: *active}
  - {subResource: status, oldObject: *cronJob, object: *active}
  themes:
  - [object annotation distlock.dev/lock, object annotation district, object field spec.suspend]

- name: controller's write of a CronJob
  weight: 2
  requests:
  - {user: &controller "system:serviceaccount:distlock-system:distlock-controller-manager", oldObject: *cronJob, object: *cronJob}
  - {user: *controller, oldObject: *plain, object: *plain}
  themes:
  - [any annotation distlock.dev/lock, pod annotation cronjob.distlock.dev/lock, pod label app]
  - [object field spec.schedule, object field spec.suspend, job field spec.parallelism, pod field spec.restartPolicy]
