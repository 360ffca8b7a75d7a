# Requests that random edits would produce too rarely. cases.go describes this format. Most of them decide one operand of one policy,
# as TestReach_BasePolicies has shown.
parts:
- &locked {distlock.dev/lock: ledger}
- &gated {annotations: *locked, labels: {distlock.dev/gated: "true"}}
- &job {kind: Job, metadata: {annotations: *locked}, spec: {template: {}}}
- &waiting {kind: Job, metadata: *gated, spec: {suspend: true, podReplacementPolicy: Failed, template: {metadata: *gated}}}
- &running {<<: *waiting, spec: {podReplacementPolicy: Failed, template: {metadata: *gated}}}
- &run {kind: Job, spec: {template: {metadata: {annotations: {cronjob.distlock.dev/lock: ledger}}}}}
- &cronJob
  kind: CronJob
  metadata: {annotations: *locked, managedFields: [{manager: kubectl, operation: Update}]}
  spec: {jobTemplate: {spec: {template: {metadata: {annotations: {cronjob.distlock.dev/lock: ledger}}}}}}
- &pod {apiVersion: v1, kind: Pod, metadata: {annotations: *locked}, spec: {restartPolicy: Never}}
- &gatedPod
  <<: *pod
  metadata:
    annotations: {<<: *locked, distlock.dev/fencing-token: "7", gate.distlock.dev/retry-interrupted: Always}
    labels: {distlock.dev/gated: "true"}
- &deployment
  apiVersion: apps/v1
  kind: Deployment
  metadata: {annotations: *locked}
  spec: {template: {spec: {initContainers: [{name: init, args: [ledger, --until-ready, --key=$(POD)], env: [{name: OTHER}]}]}}}
- &claim {apiVersion: distlock.dev/v1alpha1, kind: LockClaim, spec: {lockName: ledger}}
- &lock {apiVersion: distlock.dev/v1alpha1, kind: DistLock, spec: {}, status: {fencingToken: 5}}
- &key {<<: *lock, metadata: {name: orders.4711, ownerReferences: [{apiVersion: distlock.dev/v1alpha1, kind: DistLock, name: orders, controller: true}]}}
- &webhook {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, webhooks: [{name: one, clientConfig: {}}]}

- &controller system:serviceaccount:distlock-system:distlock-controller-manager
- &otherController system:serviceaccount:locks:distlock-controller-manager
- &ownedByCronJob [{apiVersion: batch/v1, kind: CronJob, name: nightly, controller: true}]
- &ownedByJob [{apiVersion: batch/v1, kind: Job, name: report, controller: true}]
- &ownsSuspend [{manager: kubectl, operation: Apply, fieldsV1: {"f:spec": {"f:suspend": {}}}}]
- &byHelm [{manager: helm, operation: Update}]
- &complete [{type: Complete, status: "True"}]
- &suspended [{type: Suspended, status: "True"}]
- &terminated [{type: DisruptionTarget, status: "True", reason: TerminationByKubelet}]
- &time "2026-01-01T03:00:00Z"
- &other {name: OTHER}
- &name {name: DISTLOCK_NAME, value: ledger}
- &token {name: DISTLOCK_FENCING_TOKEN}
- &slot {name: DISTLOCK_SLOT, value: blue}
- &mine {owner: app/p1/a, mode: Shared, permits: 1, fencingToken: 5}
- &others {owner: app/p2/b, mode: Shared, permits: 1, fencingToken: 4}
- &next {owner: claim/next, mode: Shared, permits: 1}

# The typical requests.
- &newJob {user: alice, object: *job}
- &newGatedJob {user: alice, object: *waiting}
- &newRun {user: alice, object: *run}
- &jobUpdate {user: alice, oldObject: *job, object: *job}
- &waitingUpdate {user: alice, oldObject: *waiting, object: *waiting}
- &runningUpdate {user: alice, oldObject: *running, object: *running}
- &waitingStatus {<<: *waitingUpdate, subResource: status}
- &runningStatus {<<: *runningUpdate, subResource: status}
- &newCronJob {user: alice, object: *cronJob}
- &cronJobUpdate {user: alice, oldObject: *cronJob, object: *cronJob}
- &newPod {user: alice, object: *pod}
- &newGatedPod {user: alice, object: *gatedPod}
- &podStatus {user: alice, subResource: status, oldObject: *gatedPod, object: *gatedPod}
- &newDeployment {user: alice, object: *deployment}
- &newClaim {user: alice, object: *claim}
- &newLock {user: alice, object: *lock}
- &newKey {user: alice, object: *key}
- &keyUpdate {user: alice, oldObject: *key, object: *key}
- &keyDeletion {user: alice, oldObject: *key}
- &lockStatus {user: alice, podUID: p1, subResource: status, oldObject: *lock, object: *lock}

cases:
# The kinds of run.
- <<: *newRun
  set:
    new job annotation distlock.dev/lock: books
    new job annotation batch.kubernetes.io/cronjob-scheduled-timestamp: *time
    new object field metadata.ownerReferences: *ownedByCronJob
  enlarge: {new object field metadata.ownerReferences: 1024}
- <<: *newRun
  set:
    new job annotation distlock.dev/lock: books
    new job annotation batch.kubernetes.io/cronjob-scheduled-timestamp: *time
    new object field metadata.ownerReferences: *ownedByCronJob
  enlarge: {new object field metadata.ownerReferences: 1025}
- <<: *newRun
  set: {new job annotation distlock.dev/lock: books, new pod annotation cronjob.distlock.dev/overrides.lock: books}
- <<: *newRun
  set:
    new job annotation distlock.dev/lock: ledger
    new job annotation distlock.dev/once: report
    new pod annotation cronjob.distlock.dev/once: report
- <<: *newRun
  set: {new pod annotation cronjob.distlock.dev/once: report, new pod annotation cronjob.distlock.dev/overrides.once: other}
- <<: *newGatedJob
  set:
    new job annotation distlock.dev/once: "True"
    new job annotation distlock.io/lock: books
    new object field metadata.ownerReferences: *ownedByCronJob
- <<: *newGatedJob
  set:
    new job annotation distlock.dev/once: "True"
    new job annotation distlock.io/lock: books
    new object field metadata.ownerReferences: *ownedByCronJob
  enlarge: {new object field metadata.ownerReferences: 1025}
- <<: *newCronJob
  set:
    new object annotation distlock.dev/once: "True"
    new object annotation distlock.io/lock: books
    new object annotation cronjob.kubernetes.io/instantiate: manual
- <<: *newRun
  user: system:serviceaccount:kube-system:cronjob-controller
  set:
    new job annotation batch.kubernetes.io/cronjob-scheduled-timestamp: *time
    new job annotation cronjob.kubernetes.io/instantiate: manual
    new object field metadata.ownerReferences: *ownedByCronJob
    new object field metadata.managedFields: [{manager: k3s}]
- <<: *newRun
  set:
    new job annotation batch.kubernetes.io/cronjob-scheduled-timestamp: *time
    new job annotation cronjob.kubernetes.io/instantiate: manual
    new object field metadata.ownerReferences: *ownedByCronJob
    new object field metadata.managedFields: [{manager: kube-controller-manager}]

# The gate for Jobs.
- <<: *newJob
  set:
    new job annotation distlock.dev/lock: null
    new job annotation distlock.dev/mode: Exclusive
    new pod annotation distlock.dev/lock: ledger
    new pod annotation distlock.dev/mode: Shared
- <<: *newJob
  set: {new job annotation helm.sh/hook: pre-install, new object field metadata.managedFields: *byHelm}
- <<: *newJob
  set: {new job annotation helm.sh/hook: pre-install, new object field metadata.managedFields: *byHelm}
  enlarge: {new object field metadata.managedFields: 1025}
- <<: *newJob
  set:
    new job annotation helm.sh/hook: pre-install
    new object field metadata.managedFields: *byHelm
    new job annotation helm.sh/hook-delete-policy: "hook-succeeded, Hook-Failed"
- <<: *newJob
  set:
    new job annotation helm.sh/hook: pre-install
    new object field metadata.managedFields: *byHelm
    new job annotation batch.kubernetes.io/cronjob-scheduled-timestamp: *time
    new object field metadata.ownerReferences: *ownedByCronJob
- <<: *newJob
  set:
    new job field spec.suspend: true
    new job annotation distlock.dev/rejected: held back by its manifest
    new job label kueue.x-k8s.io/queue-name: default
- <<: *newJob
  set: {new job annotation distlock.dev/rejected: "", new object field metadata.managedFields: *ownsSuspend}
- <<: *newJob
  set:
    new job annotation distlock.dev/lock: null
    new pod annotation distlock.dev/lock: ledger
    new pod annotation cronjob.distlock.dev/mode: Shared
- <<: *newJob
  set:
    new job annotation helm.sh/hook: pre-install
    new object field metadata.managedFields: *byHelm
    new job annotation helm.sh/hook-delete-policy: "hook-failed,hook-succeeded"

# A Job's request.
- <<: *newJob
  enlarge: {new job field metadata.annotations: 257}
- <<: *newJob
  set: {new job annotation distlock.dev/unknown: x}
  enlarge: {new job field metadata.annotations: 256}
- <<: *newJob
  set: {new job annotation distlock.dev/lock: null, new job annotation distlock.dev/mode: Shared}
  enlarge: {new job field metadata.annotations: 257}
- <<: *newGatedJob
  set: {new object field metadata.deletionTimestamp: *time}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/unknown: ""}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/lock: a.b}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/lock: a.b/c}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/lock: a/b/c}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/lock: "a,a"}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/lock: "shop/a,b"}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/lock: "a, b"}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/lock: "a,b,c,d,e,f,g,h"}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/lock: "a,b,c,d,e,f,g,h,i"}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/lock: "a,b", new job annotation distlock.dev/during-pause: migration}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/lock: hub/ledger, new job annotation distlock.dev/during-pause: migration}
- <<: *newGatedJob
  set:
    new job annotation distlock.dev/during-pause: A.b
    new job annotation distlock.dev/if-outdated: Other
    new job annotation distlock.dev/supersede: "-"
    new job annotation distlock.dev/supersede-running: maybe
    new job annotation distlock.dev/once: "-"
- <<: *newGatedJob
  set:
    new job annotation distlock.dev/supersede: "yes"
    new job annotation distlock.dev/if-held: Skip
    new job annotation distlock.dev/wait-timeout: 1m
    new job annotation batch.kubernetes.io/cronjob-scheduled-timestamp: *time
    new job annotation cronjob.kubernetes.io/instantiate: manual
- <<: *newGatedJob
  set:
    new job annotation batch.kubernetes.io/cronjob-scheduled-timestamp: "2099-01-01T03:00:00Z"
    new job annotation cronjob.kubernetes.io/instantiate: manual
- <<: *newGatedJob
  set: {new job annotation distlock.dev/ahead: "", new job annotation distlock.dev/wait-timeout: ""}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/permits: "2", new job annotation distlock.dev/mode: Exclusive}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/once: report, new job field spec.ttlSecondsAfterFinished: 299}
- <<: *newGatedJob
  set: {new job annotation distlock.dev/once: report, new job field spec.ttlSecondsAfterFinished: 300}
- <<: *newGatedJob
  set:
    new job field spec.manualSelector: true
    new job field spec.managedBy: example.com/other
    new job label jobset.sigs.k8s.io/jobset-name: set
- <<: *newGatedJob
  set: {new pod field spec.containers.0.env: [{name: DISTLOCK_NAME, value: other}, *token]}
- <<: *newGatedJob
  enlarge: {new pod field spec.containers: 4097}
- <<: *newGatedJob
  set: {new job annotation b: "", new pod annotation b: set}
- <<: *newGatedJob
  set: {new job annotation b: ""}
  enlarge: {new job field metadata.annotations: 257}
- <<: *newGatedJob
  set: {new job annotation b: "", new object field metadata.ownerReferences: *ownedByJob}
  enlarge: {new object field metadata.ownerReferences: 1025}
- <<: *newGatedJob
  set:
    new pod annotation distlock.dev/ahead: 1m
    new pod annotation distlock.dev/mode: Shared
    new pod annotation distlock.dev/permits: "2"

# Misspelled keys.
- <<: *newJob
  set: {new job annotation distlock.io/lock: books, new pod annotation dist-lock.dev/mode: Shared}
  enlarge: {new job field metadata.annotations: 257}
- <<: *jobUpdate
  set: {both job annotation distlock.io/lock: books}
  enlarge: {old job field metadata.annotations: 257}
- <<: *newJob
  set: {new job annotation dist-lock-ttl: "5", new job annotation example.com/lock: books}
- <<: *newJob
  set: {new job annotation dist-lock-ttl: "5", new pod annotation distlock.io/lock: books}
  enlarge: {new pod field metadata.annotations: 257}

# Updates of a Job.
- <<: *waitingUpdate
  set: {new job annotation distlock.dev/lock: books, new job annotation distlock.dev/ahead: 1m}
- <<: *waitingUpdate
  set: {new job annotation distlock.dev/lock: books, new job annotation distlock.io/lock: books}
- <<: *waitingUpdate
  set: {new job annotation distlock.dev/lock: books, both job field status.conditions: *suspended}
  enlarge: {both job field status.conditions: 1025}
- <<: *waitingUpdate
  set: {new job annotation distlock.dev/lock: books, both job field status.startTime: *time}
- <<: *waitingUpdate
  set:
    new job annotation distlock.dev/lock: books
    both job field status.conditions: [{type: Suspended, status: "True"}, {type: FailureTarget, status: "True"}]
- <<: *waitingUpdate
  set: {new pod annotation distlock.dev/lock: books}
- <<: *waitingUpdate
  set:
    new job annotation distlock.dev/ahead: 1m
    both job annotation distlock.dev/queued-at: *time
    both job annotation gate.distlock.dev/resumed-at: *time
- <<: *runningUpdate
  set:
    new job annotation distlock.dev/ahead: 1m
    both job annotation distlock.dev/rejected: timed out
    both job annotation gate.distlock.dev/suspension-ignored: "true"
- <<: *runningUpdate
  set: {new pod annotation distlock.dev/mode: Shared, both job field status.conditions: *complete}
  enlarge: {both job field status.conditions: 1025}
- <<: *runningUpdate
  set: {new pod annotation distlock.dev/mode: Shared, both job field status.conditions: *suspended}
- <<: *runningUpdate
  set: {new job annotation distlock.dev/unknown: x}
  enlarge: {new job field metadata.annotations: 257}
- <<: *runningUpdate
  set: {old job annotation distlock.dev/unknown: x}
  enlarge: {old job field metadata.annotations: 257}
- <<: *runningUpdate
  set: {both job field status.conditions: *complete}
  enlarge: {both job field status.conditions: 1025}
- <<: *runningUpdate
  set:
    new job annotation batch.kubernetes.io/cronjob-scheduled-timestamp: *time
    new job annotation cronjob.kubernetes.io/instantiate: manual
    new pod label controller-uid: j2
- <<: *runningUpdate
  set: {old pod field spec.containers.0.env: [*name], new pod field spec.containers.0.env: [*other]}
  enlarge: {new pod field spec.containers.0.env: 1025}
- <<: *jobUpdate
  set: {new job field spec.suspend: true}
  enlarge: {both job field metadata.annotations: 257}
- <<: *jobUpdate
  set: {both job annotation distlock.dev/lock: null, old job label distlock.dev/gated: "true"}
  enlarge: {old job field metadata.labels: 257}
- <<: *jobUpdate
  set:
    both job annotation distlock.dev/lock: null
    both job annotation distlock.dev/mode: Shared
    new job label kueue.x-k8s.io/queue-name: batch
- <<: *waitingUpdate
  user: *controller
  set: {new job field spec.suspend: false, new job label distlock.dev/gated: null, new object field metadata.managedFields: *ownsSuspend}
- <<: *runningUpdate
  user: *otherController
  set:
    new pod annotation distlock.dev/mode: Shared
    old job annotation distlock.dev/rejected: held back by alice
    new job annotation distlock.dev/rejected: ""
    new object field metadata.managedFields: *ownsSuspend
- <<: *waitingUpdate
  fieldManager: kubectl
  set:
    both job annotation distlock.dev/rejected: held back by its manifest
    new object field metadata.managedFields: [{manager: kubectl, operation: Apply}]
- <<: *waitingUpdate
  fieldManager: kubectl
  set:
    both job annotation distlock.dev/rejected: held back by its manifest
    new object field metadata.managedFields: [{manager: kubectl, operation: Apply, fieldsV1: {"f:spec": {"f:template": {}}}}]
  enlarge: {new object field metadata.managedFields: 1025}
- <<: *waitingUpdate
  set:
    both job annotation distlock.dev/rejected: held back by its manifest
    new object field metadata.managedFields: [{manager: kubectl, operation: Apply, fieldsV1: {"f:spec": {"f:suspend": {}, "f:podReplacementPolicy": {}}}}]
- <<: *waitingUpdate
  set:
    both job annotation distlock.dev/rejected: held back by its manifest
    new object field metadata.managedFields: [{manager: kubectl, operation: Apply, fieldsV1: {"f:spec": {}}}, {manager: helm, operation: Apply, fieldsV1: {"f:spec": {"f:suspend": {}}}}]
- <<: *waitingUpdate
  user: *controller
  object: null
  set: {old job annotation distlock.dev/if-held: " Skip"}
- <<: *runningUpdate
  user: *controller
  object: null
  set: {old job annotation distlock.dev/once: report}
- <<: *waitingUpdate
  set:
    both pod annotation gate.distlock.dev/queue: batch
    old pod label kueue.x-k8s.io/max-exec-time-seconds: "60"
    old pod label kueue.x-k8s.io/priority-class: high

# The status of a Job.
- <<: *runningStatus
  set: {both job label distlock.dev/gated: null, new job field status.conditions: [{type: Suspended, status: "False"}]}
- <<: *runningStatus
  set: {new job field status.conditions: [{type: Suspended, status: "False"}]}
  enlarge: {new job field status.conditions: 1025}
- <<: *waitingStatus
  set:
    new job field status.terminating: 1
    new job field status.conditions: [{type: SuccessCriteriaMet, status: "True", reason: CompletionsReached}]
    old job field status.conditions: *suspended
  enlarge: {old job field status.conditions: 1025}
- <<: *runningStatus
  set: {new job annotation distlock.dev/lock: books, both job field status.conditions: *complete}
  enlarge: {both job field status.conditions: 1025}
- <<: *runningStatus
  set: {new job annotation distlock.dev/unknown: x}
  enlarge: {new job field metadata.annotations: 257}
- <<: *runningStatus
  set: {old job annotation distlock.dev/unknown: x}
  enlarge: {old job field metadata.annotations: 257}
- <<: *runningStatus
  set:
    new job annotation batch.kubernetes.io/cronjob-scheduled-timestamp: *time
    new job annotation cronjob.kubernetes.io/instantiate: manual

# The copies that an older version made in a jobTemplate. First the pod template is up to date, and then it is not.
- <<: *cronJobUpdate
  set:
    both object annotation distlock.dev/lock: null
    both job annotation distlock.dev/lock: ledger
    both object annotation distlock.dev/mode: Shared
    both job annotation distlock.dev/mode: Shared
    both pod annotation cronjob.distlock.dev/mode: Shared
- <<: *cronJobUpdate
  set:
    old object annotation distlock.dev/mode: Shared
    both job annotation distlock.dev/mode: Shared
    both pod annotation cronjob.distlock.dev/mode: Shared
- <<: *cronJobUpdate
  set: {new object annotation distlock.dev/lock: null, both job annotation distlock.dev/lock: ledger}
- <<: *cronJobUpdate
  set: {both job annotation distlock.dev/lock: ledger}
  enlarge: {both object field metadata.managedFields: 1025}
- <<: *cronJobUpdate
  set:
    both job annotation distlock.dev/lock: ledger
    both object field metadata.managedFields: &ownsLock [{manager: kubectl, fieldsV1: {"f:spec": {"f:jobTemplate": {"f:metadata": {"f:annotations": {"f:distlock.dev/lock": {}}}}}}}]
- <<: *cronJobUpdate
  set:
    both object annotation distlock.dev/lock: null
    both job annotation distlock.dev/lock: ledger
    both object annotation distlock.dev/mode: Shared
    both job annotation distlock.dev/mode: Shared
- <<: *cronJobUpdate
  set: {old object annotation distlock.dev/mode: Shared, both job annotation distlock.dev/mode: Shared}
- <<: *cronJobUpdate
  set:
    new object annotation distlock.dev/lock: null
    both job annotation distlock.dev/lock: ledger
    both pod annotation cronjob.distlock.dev/lock: null
- <<: *cronJobUpdate
  set: {both job annotation distlock.dev/lock: ledger, both pod annotation cronjob.distlock.dev/lock: null}
  enlarge: {both object field metadata.managedFields: 1025}
- <<: *cronJobUpdate
  set:
    both job annotation distlock.dev/lock: ledger
    both pod annotation cronjob.distlock.dev/lock: null
    both object field metadata.managedFields: *ownsLock

# CronJobs.
- <<: *newCronJob
  set: {new object annotation distlock.dev/lock: null}
  enlarge: {new object field metadata.annotations: 257}
- <<: *newCronJob
  set: {new object annotation distlock.dev/lock: hub/ledger, new job annotation distlock.dev/lock: hub/ledger}
- <<: *newCronJob
  set: {new job annotation distlock.dev/lock: books}
- <<: *newCronJob
  set:
    new object annotation distlock.dev/if-done: Other
    new object annotation distlock.dev/once: report
    new object field spec.schedule: "@every 1h"
    new object field spec.successfulJobsHistoryLimit: 0
- <<: *newCronJob
  set: {new object annotation distlock.dev/supersede: deploy, new object field spec.concurrencyPolicy: Forbid}
- <<: *newCronJob
  set: {new object field spec.concurrencyPolicy: Replace}
- <<: *newCronJob
  set:
    new object annotation distlock.dev/lock: null
    new job annotation distlock.dev/lock: "a,b"
    new object annotation kubectl.kubernetes.io/last-applied-configuration: &cutOff '{"annotations":{"b":null,"distlock.dev/lock":"a"}}'
- <<: *newCronJob
  set:
    new object annotation distlock.dev/lock: null
    new job annotation distlock.dev/lock: a
    new object annotation kubectl.kubernetes.io/last-applied-configuration: *cutOff
- <<: *cronJobUpdate
  set: {new job annotation distlock.dev/lock: books}
- <<: *cronJobUpdate
  set: {both job annotation distlock.dev/lock: books, new object field spec.suspend: true}
- <<: *cronJobUpdate
  set: {new object annotation distlock.dev/lock: books, both job annotation distlock.dev/lock: ledger}
- <<: *cronJobUpdate
  set: {both object annotation district: north, both job annotation district: south}
- <<: *cronJobUpdate
  set: {old object annotation district: north, both job annotation district: north}
- <<: *cronJobUpdate
  set: {new object annotation distlock.dev/lock: null, new object field metadata.deletionTimestamp: *time}
- <<: *cronJobUpdate
  set:
    new object annotation distlock.dev/lock: null
    new object field spec.suspend: true
    both object field status.active: [{name: nightly-1}]
- <<: *cronJobUpdate
  set:
    new object annotation distlock.dev/lock: books
    new object field spec.suspend: true
    both object field status.active: [{name: nightly-1}]
- <<: *cronJobUpdate
  subResource: status
  set: {new object annotation distlock.dev/lock: books}
- <<: *cronJobUpdate
  user: *controller
  set: {new object field spec.suspend: true, new object field metadata.ownerReferences: *ownedByJob}
- <<: *newCronJob
  set:
    new object annotation distlock.dev/lock: null
    new object annotation distlock.dev/mode: Shared
    new pod annotation cronjob.distlock.dev/lock: null
  enlarge: {new object field metadata.annotations: 256}

# Pods that name a lock.
- <<: *newPod
  set: {new pod annotation distlock.dev/lock: null, new pod annotation distlock.dev/fencing-token: "7"}
- <<: *newPod
  set: {new pod annotation distlock.dev/lock: null, new pod annotation distlock.io/lock: ledger}
- <<: *newPod
  set: {new pod annotation helm.sh/hook: "pre-install, Test-Success"}
- <<: *newPod
  set: {new pod field metadata.ownerReferences: *ownedByCronJob}
- <<: *newPod
  set: {new pod field metadata.ownerReferences: *ownedByCronJob, new pod field spec.restartPolicy: Always}
- <<: *newPod
  set: {new pod field metadata.ownerReferences: [{apiVersion: batch.volcano.sh/v1alpha1, kind: Job, name: report}]}
- <<: *newPod
  set: {new pod field metadata.ownerReferences: *ownedByJob}
- <<: *newPod
  set: {new pod field metadata.ownerReferences: *ownedByJob}
  enlarge: {new pod field metadata.ownerReferences: 1025}
- <<: *newPod
  set: {new pod field metadata.ownerReferences: [{apiVersion: v1, kind: Service, name: virtual}]}
- <<: *newPod
  set: {new pod field metadata.ownerReferences: [{apiVersion: v1, kind: Service, name: virtual, controller: true}]}
  enlarge: {new pod field metadata.ownerReferences: 1025}

# Gated pods.
- <<: *newGatedPod
  set: {new pod annotation gate.distlock.dev/queue: batch}
- <<: *newGatedPod
  set: {new pod field spec.containers.0.env: [*token]}
  enlarge: {new pod field spec.containers: 4097}
- <<: *newGatedPod
  set: {new pod field spec.containers.0.env: [*slot, *token, *name], new pod annotation distlock.dev/slot: red}
- <<: *newGatedPod
  set: {new pod field spec.containers.0.env: [*slot, *token, *name]}
  enlarge: {new pod field spec.containers.0.env: 1025}
- <<: *newGatedPod
  set: {new pod field spec.containers.0.env: [*other, *name]}
  enlarge: {new pod field spec.containers.0.env: 1025}
- <<: *newGatedPod
  set: {new pod field spec.containers.0.env: [*other, *token, *other], new pod annotation distlock.dev/slot: red}
  enlarge: {new pod field spec.containers.0.env: 1025}
- <<: *podStatus
  set: {new pod field status.phase: Succeeded, new pod field status.conditions: *complete}
  enlarge: {new pod field status.conditions: 1025}
- <<: *podStatus
  set:
    new pod field status.phase: Succeeded
    new pod field status.conditions: *terminated
    both pod annotation gate.distlock.dev/retry-interrupted: BestEffort
- <<: *podStatus
  set:
    new pod field status.phase: Succeeded
    both pod field metadata.deletionTimestamp: *time
    both pod annotation gate.distlock.dev/retry-interrupted: BestEffort
    new pod label app: books
- <<: *podStatus
  set: {new pod field status.phase: Running, new pod field status.containerStatuses: [{}, {state: {terminated: {exitCode: 0}}}]}
  enlarge: {new pod field status.containerStatuses: 4097}
- <<: *podStatus
  set: {new pod annotation distlock.dev/unknown: x}
  enlarge: {new pod field metadata.annotations: 257}
- <<: *podStatus
  set: {old pod annotation distlock.dev/unknown: x}
  enlarge: {old pod field metadata.annotations: 257}
- <<: *podStatus
  set:
    new pod field status.phase: Succeeded
    new pod field status.conditions: [{type: DisruptionTarget, status: Unknown, reason: TerminationByKubelet}]

# Warnings about workloads.
- <<: *newJob
  set: {new object field metadata.managedFields: [{manager: kubectl, operation: Apply}]}
  enlarge: {new object field metadata.managedFields: 1025}
- <<: *newJob
  set:
    new job annotation kubectl.kubernetes.io/last-applied-configuration: "{}"
    new object field metadata.managedFields: [{manager: kubectl, operation: Update, fieldsV1: {"f:spec": {"f:suspend": {}}}}]
- <<: *newJob
  set:
    new job annotation kubectl.kubernetes.io/last-applied-configuration: '{"metadata":{"labels":{"kueue.x-k8s.io/queue-name":"batch"}},"spec":{"podReplacementPolicy":"TerminatingOrFailed"}}'
- <<: *newJob
  set:
    new job annotation distlock.dev/once: report
    new job field spec.parallelism: 2
    new job field spec.podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {operator: In, values: [137]}}]}
- <<: *newDeployment
  set:
    new object annotation kubectl.kubernetes.io/last-applied-configuration: *cutOff
    new pod annotation gate.distlock.dev/promoted: "true"
- <<: *newDeployment
  enlarge: {new pod field spec.initContainers: 64}
- <<: *newDeployment
  enlarge: {new pod field spec.initContainers: 65}
- <<: *newDeployment
  enlarge: {new pod field spec.initContainers.0.env: 256}
- <<: *newDeployment
  enlarge: {new pod field spec.initContainers.0.env: 257}
- <<: *newDeployment
  enlarge: {new pod field spec.initContainers.0.args: 1025}

# Claims.
- <<: *newClaim
  set: {new object field spec.once: "True"}
- <<: *newClaim
  set: {new object field spec.once: "True", new object annotation distlock.dev/for: Job/shop/report}
- <<: *newClaim
  set: {new object field spec: null, new object annotation distlock.dev/done: " True"}
- <<: *newClaim
  set:
    new object field spec.once: report
    new object annotation distlock.dev/done: maybe
    new object annotation distlock.dev/user: bob
    new object annotation distlock.dev/hold-for: soon
    new object field spec.leaseDurationSeconds: 15
- <<: *newClaim
  oldObject: *claim
  set:
    both object field spec.holdSeconds: 60
    new object annotation distlock.dev/hold-for: 30s
    new object annotation distlock.dev/released-token: "7"
- <<: *newClaim
  oldObject: *claim
  set:
    both object field spec.once: report
    both object annotation distlock.dev/done: "true"
    both object field status.conditions: &granted [{type: Granted, status: "True", reason: Granted}]
- <<: *newClaim
  podUID: p1
  set: {new object field spec.client: p2-x, new object field spec.leaseDurationSeconds: 15}
- <<: *newClaim
  podUID: p1
  oldObject: *claim
  set: {new object annotation distlock.dev/released-token: "7"}
- <<: *newClaim
  user: *otherController
  object: null
  oldObject: *claim
  set: {old object annotation distlock.dev/for: Job/shop/report, old object field status.conditions: *granted}
- <<: *newClaim
  object: null
  oldObject: *claim
  set:
    old object annotation distlock.dev/for: Job/shop/report
    old object field spec.lockName: hub/ledger
    old object field status.conditions: *granted

# Locks and keys.
- <<: *newKey
  user: *otherController
- <<: *newKey
  set: {new object field metadata.name: orders.4711.1}
- <<: *newKey
  set:
    new object field metadata.managedFields: &imported [{manager: kubectl-distlock, operation: Update, fieldsV1: {"f:metadata": {"f:ownerReferences": {}}}}]
  enlarge: {new object field metadata.managedFields: 1025}
- <<: *keyUpdate
  set: {new object field spec.capacity: 2, both object field metadata.managedFields: *imported}
- <<: *keyUpdate
  set:
    new object annotation kubectl.kubernetes.io/last-applied-configuration: '{"metadata":{"ownerReferences":[{}]},"spec":{"capacity":2}}'
- <<: *keyUpdate
  set: {new object field metadata.managedFields: [{manager: kubectl, operation: Update, fieldsV1: {"f:spec": {"f:capacity": {}}}}]}
- <<: *keyUpdate
  set: {new object field metadata.managedFields: [{manager: kubectl, operation: Apply, fieldsV1: {"f:metadata": {}}}]}
- <<: *keyUpdate
  set:
    new object field metadata.managedFields: [{manager: kubectl, operation: Apply, fieldsV1: {"f:metadata": {"f:ownerReferences": {}}, "f:spec": {"f:capacity": {}}}}]
- <<: *keyUpdate
  set: {new object field spec.perKey: true}
- <<: *keyUpdate
  set:
    both object field spec.perKey: true
    new object field spec.hub: {name: main}
    new object field spec.leaseDurationSeconds: 30
    both object field status.holders: [{<<: *mine, leaseDurationSeconds: 15}]
- <<: *keyDeletion
  set: {old object field status.fencingToken: 500, old object field metadata.ownerReferences.0.kind: Other}
- <<: *keyDeletion
  set: {old object field status.fencingToken: 500, old object field metadata.ownerReferences.0.controller: false}
- <<: *keyDeletion
  set: {old object field spec.leaseDurationSeconds: 15, old object field status.holders: [{<<: *mine, leaseDurationSeconds: 15}]}
- <<: *keyDeletion
  set: {old object annotation helm.sh/hook: pre-install, old object field spec.perKey: true}
- <<: *keyDeletion
  set: {old object annotation helm.sh/hook: pre-install, old object field status.done: [a]}
- <<: *newLock
  set: {new object field spec.maxHoldPolicy: Fail, new object annotation distlock.dev/alert-after: 1x}
- <<: *newLock
  set: {new object field spec.maxHoldPolicy: Fail, new object field spec.maxHoldSeconds: 60}
- <<: *newLock
  set: {new object field spec.maxHoldPolicy: Fail, new object field spec.hub: {name: main}}

# The status of a lock.
- <<: *lockStatus
  podUID: ""
  set: {old object field status.holders: [{<<: *mine, owner: app//a}]}
- <<: *lockStatus
  podUID: ""
  set: {new object field status.holders: [{<<: *mine, owner: app//a, fencingToken: 6}]}
- <<: *lockStatus
  set: {new object field status.holders: [{<<: *mine, ref: {kind: Job, name: web, uid: p1}, fencingToken: 6}]}
- <<: *lockStatus
  set: {old object field status.queue: [*next], new object field status.holders: [{<<: *next, fencingToken: 6}]}
- <<: *lockStatus
  set:
    old object field status.queue: [{<<: *next, permits: 2}]
    old object field status.queuedWithCapacity: true
    new object field status.holders: [{<<: *next, fencingToken: 6}]
- <<: *lockStatus
  set:
    old object field status.queue: [*next]
    old object field status.queuedWithCapacity: true
    new object field status.holders: [{<<: *next, mode: Exclusive, permits: 2, fencingToken: 6}]
- <<: *lockStatus
  set:
    old object field status.queue: [{<<: *next, leaseDurationSeconds: 2}]
    old object field status.holders: [*others]
    new object field status.holders: [*others, {<<: *next, leaseDurationSeconds: 3, fencingToken: 6}]
- <<: *lockStatus
  set: {old object field status.queue: [{<<: *next, mode: Exclusive, permits: 2}], both object field spec.capacity: 1}
- <<: *lockStatus
  set:
    new object field status.fencingToken: 101
    new object field status.pinned: [{owner: job/report}]
    new object field status.tokenTimes: [{token: 5}]
    new object field status.queuedWithCapacity: true
- <<: *lockStatus
  set: {old object field status.holders: [*mine], both object field spec.minHoldSeconds: 60, new object field status.closedSeconds: 61}
- <<: *lockStatus
  set: {both object field status.closedSeconds: 60, new object field status.holders: [{<<: *mine, fencingToken: 6}]}
- <<: *lockStatus
  set:
    old object field status.holders: [*mine]
    both object field spec.remember: 2
    old object field status.done: [a]
    new object field status.done: [b, c]
- <<: *lockStatus
  set:
    old object field status.holders: [*mine]
    both object field spec.remember: 2
    old object field status.done: [a, "run@1"]
    new object field status.done: [a, b]
- <<: *lockStatus
  set:
    both object field spec.slots: [red, blue]
    old object field status.holders: [*others]
    old object field status.slots: [&blue {name: blue, owner: app/p2/b}]
    new object field status.holders: [*others, {<<: *mine, fencingToken: 6}]
    new object field status.slots: [*blue, {name: red, owner: app/p1/a}]
- <<: *lockStatus
  set:
    old object field status.holders: [&pause {<<: *others, mode: Exclusive}]
    new object field status.holders: [*pause, {<<: *mine, fencingToken: 6}]
- <<: *lockStatus
  set: {new object field status.recordedPeriods: [{once: report, since: 1}]}
- <<: *lockStatus
  set: {both object field status.recordedPeriods: [{once: report, since: 1}], new object field status.tokenTimes: [{token: 5}]}
- <<: *lockStatus
  set: {old object field status.recordedPeriods: [{once: report, since: 1}]}

# The webhook configuration.
- <<: *lockStatus
  user: *controller
  subResource: ""
  oldObject: *webhook
  object: *webhook
  set: {new object field webhooks.0.failurePolicy: Ignore}
