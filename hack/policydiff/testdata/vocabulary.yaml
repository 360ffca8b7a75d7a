# The values that an edit can write, by the key or path of its part. The first value is the most frequent one, and null removes a field.
# A CronJob's copy of an annotation has the values of the original.

# The request.
user:
- alice
- system:serviceaccount:distlock-system:distlock-controller-manager
- system:serviceaccount:distlock-system:distlock-controller-manager
- system:serviceaccount:locks:distlock-controller-manager
- system:serviceaccount:shop:other-distlock-controller-manager
- system:serviceaccount:flux-system:kustomize-controller
- system:serviceaccount:flux-system:helm-controller
- system:serviceaccount:kueue-system:kueue-controller-manager
- system:serviceaccount:kube-system:cronjob-controller
- system:serviceaccount:kube-system:job-controller
- system:kube-controller-manager
fieldManager:
- ""
- helm
- helm-controller
- kustomize-controller
- k3s
- kube-controller-manager
- kubectl
- kubectl-client-side-apply
- kubectl-patch
- kubectl-edit
- kubectl-label
- kubectl-annotate
- kubectl-distlock
podUID: [p1, p2, ""]
authorized: [true, false]
conditional: [true, false]
namespaceTerminating: [true, false]

# A Job's request.
distlock.dev/lock:
- ledger
- books
- books
- a,b
- a, b
- ledger,books
- " ledger"
- a,a
- shop/ledger
- shop/a,b
- a.b/c
- a/b/c
- Ledger
- ""
- a,b,c,d,e,f,g,h
- a,b,c,d,e,f,g,h,i
- a,b,c,d,e,f,g,h, i, j
- &longText aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
  aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
  aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
distlock.dev/mode: [Shared, shared, Exclusive, " exclusive", Other]
distlock.dev/permits: ["2", "1", "0", "1000000", "1000001", " 2"]
distlock.dev/ahead: [10m, 1h, 61m, 0.01d, 864s, " 10m", 0s, 1d, "", soon, "-1m", d, *longText]
distlock.dev/wait-timeout: [30m, 1d12h, 36h, 0.001d, 0s, "", soon, 1ns, d]
distlock.dev/if-held: [Skip, skip, Wait, " wait", Other]
distlock.dev/if-done: [Skip, " skip", Other, *longText]
distlock.dev/if-outdated: [Run, fail, Fail, Other]
distlock.dev/once: [report, other, "True", "True", "-", ""]
distlock.dev/supersede: [deploy, "yes", "-"]
distlock.dev/supersede-running: ["true", " False", maybe]
distlock.dev/during-pause: [migration, A.b]

# Mistakes.
distlock.dev/unknown: [x]
distlock.dev/locks: [ledger]
distlock.io/lock: [ledger, books]
dist-lock.dev/mode: [Shared]
dist-lock-ttl: ["5"]
example.com/lock: [ledger]
district: [north]
b: ["", set]
description: [""]
example.com/empty: [""]

# What DistLock writes.
distlock.dev/gated: ["true", v2]
distlock.dev/rejected: [held back by its manifest, "", held back by alice, timed out]
distlock.dev/fencing-token: ["7", "8"]
distlock.dev/slot: [red]
distlock.dev/queued-at: ["2026-04-01T00:00:00Z", "2026-04-02T00:00:00Z"]
distlock.dev/queue-order: ["1"]
distlock.dev/revoked-token: ["7"]
distlock.dev/sequence: ["1"]
gate.distlock.dev/applied: ["f:suspend", "f:podReplacementPolicy", "f:suspend,f:podReplacementPolicy"]
gate.distlock.dev/helm-hook: ["true"]
gate.distlock.dev/own-once: [report, other]
gate.distlock.dev/promoted: ["true"]
gate.distlock.dev/queue: [batch, ""]
gate.distlock.dev/replaced-lock: [books, ledger, "a, b"]
gate.distlock.dev/respelled: ["true"]
gate.distlock.dev/resumed-at: ["2026-04-01T00:00:00Z", "2026-04-03T00:00:00Z"]
gate.distlock.dev/retry-interrupted: [Always, BestEffort, ByKubelet]
gate.distlock.dev/scheduled-time: ["2026-01-01T03:00:00Z"]
gate.distlock.dev/suspension-ignored: ["true"]

# Other tools.
batch.kubernetes.io/cronjob-scheduled-timestamp:
- "2026-01-01T03:00:00Z"
- "2026-01-01T04:00:00+01:00"
- "2026-04-01T00:00:00Z"
- "2099-01-01T03:00:00Z"
- "2026-13-01T03:00:00Z"
- "2026-01-01t03:00:00z"
- "0999-01-01T03:00:00Z"
- ""
cronjob.kubernetes.io/instantiate: [manual, manual, other]
batch.kubernetes.io/controller-uid: [j1, j2]
controller-uid: [j1, j2]
helm.sh/hook: [pre-install, test, "pre-install, Test-Success", ""]
helm.sh/hook-delete-policy: [hook-succeeded, "before-hook-creation, Hook-Failed", hook-failed]
argocd.argoproj.io/hook: [PreSync]
kueue.x-k8s.io/queue-name: [batch, default, other]
kueue.x-k8s.io/priority-class: [high, default]
kueue.x-k8s.io/max-exec-time-seconds: ["60"]
kueue.x-k8s.io/managed: ["true"]
jobset.sigs.k8s.io/jobset-name: [set]
app: [books, sales]
kubectl.kubernetes.io/last-applied-configuration:
- '{"spec":{"suspend":true}}'
- '{"spec":{"suspend":false}}'
- '{"spec":{}}'
- '{"spec":{"podReplacementPolicy":"TerminatingOrFailed"}}'
- '{"metadata":{"labels":{"kueue.x-k8s.io/queue-name":"batch"}},"spec":{}}'
- '{"spec":{"template":{"metadata":{"labels":{"kueue.x-k8s.io/queue-name":"batch"}}}}}'
- '{"spec":{"template":{"metadata":{"annotations":{"b":null,"distlock.dev/lock":"a"}}}}}'
- '{"spec":{"template":{"metadata":{"annotations":{"b":null,"distlock.dev/lock":"a,c"}}}}}'
- '{"spec":{"template":{"metadata":{"annotations":{"description":null,"distlock.dev/lock":"a"}}}}}'
- '{"metadata":{"ownerReferences":[{}]},"spec":{"capacity":2}}'

# Any object.
metadata.deletionTimestamp: ["2026-06-01T00:00:00Z", null]
metadata.finalizers: [[example.com/keep], null]
metadata.name: [report, orders.4711, orders.4711.1, other.4711, claim-p1, claim-p2]
metadata.ownerReferences:
- [{apiVersion: batch/v1, kind: CronJob, name: nightly, controller: true}]
- [{apiVersion: batch/v1, kind: CronJob, name: nightly}]
- [{apiVersion: v1, kind: ConfigMap, name: other}, {apiVersion: batch/v1, kind: CronJob, name: nightly, controller: true}]
- [{apiVersion: batch/v1, kind: Job, name: report, controller: true}]
- [{apiVersion: batch.volcano.sh/v1alpha1, kind: Job, name: report, controller: true}]
- [{apiVersion: v1, kind: Service, name: virtual, controller: true}]
- [{apiVersion: v1, kind: Service, name: virtual}]
- null
metadata.ownerReferences.*.apiVersion: [example.com/v1]
metadata.ownerReferences.*.kind: [Other]
metadata.ownerReferences.*.controller: [false, null]
metadata.managedFields:
- [{manager: kube-controller-manager, operation: Update}]
- [{manager: kube-controller-manager, operation: Update}, {manager: kubectl, operation: Update}]
- [{manager: k3s, operation: Update}]
- [{manager: helm, operation: Apply, fieldsV1: {"f:spec": {"f:suspend": {}}}}]
- [{manager: helm, operation: Update, fieldsV1: {"f:spec": {"f:template": {}, "f:podReplacementPolicy": {}}}}]
- [{manager: helm-controller, operation: Apply, fieldsV1: {"f:spec": {"f:template": {}}}}]
- [{manager: kustomize-controller, operation: Apply, fieldsV1: {"f:spec": {"f:template": {}, "f:suspend": {}, "f:podReplacementPolicy": {}}}}]
- [{manager: kubectl, operation: Apply, fieldsV1: {"f:spec": {"f:template": {}}}}]
- [{manager: kubectl, operation: Apply, fieldsV1: {"f:spec": {"f:podReplacementPolicy": {}}}}]
- [{manager: kubectl, operation: Apply, fieldsV1: {"f:metadata": {"f:labels": {"f:kueue.x-k8s.io/queue-name": {}}}}}]
- - {manager: kubectl-patch, operation: Update, fieldsV1: {"f:spec": {"f:suspend": {}}}}
  - {manager: kubectl, operation: Apply, fieldsV1: {"f:spec": {"f:template": {}, "f:suspend": {}}}}
- [{manager: kubectl, operation: Update, fieldsV1: {"f:spec": {"f:jobTemplate": {"f:metadata": {"f:annotations": {"f:distlock.dev/lock": {}}}}}}}]
- [{manager: kubectl-distlock, operation: Update, fieldsV1: {"f:metadata": {"f:ownerReferences": {}}}}]
- [{manager: kubectl-distlock, operation: Update}]
- [{manager: kubectl, operation: Apply, fieldsV1: {"f:metadata": {"f:ownerReferences": {}}, "f:spec": {"f:capacity": {}}}}]
- null
metadata.managedFields.*.operation: [Update, Apply]
metadata.managedFields.*.manager: [other]

# Jobs and CronJobs.
spec.schedule: ["@every 1h", "0 4 * * *"]
spec.concurrencyPolicy: [Forbid, Replace, Allow, null]
spec.successfulJobsHistoryLimit: [0, 1]
spec.suspend: [true, false, null]
spec.podReplacementPolicy: [Failed, TerminatingOrFailed, null]
spec.ttlSecondsAfterFinished: [299, 300, null]
spec.manualSelector: [true, false]
spec.managedBy: [example.com/other, kubernetes.io/job-controller]
spec.completions: [2, null]
spec.parallelism: [2, 1, 3, null]
spec.backoffLimit: [0, 6]
spec.podFailurePolicy:
- rules: [{action: FailJob, onExitCodes: {operator: In, values: [143]}}]
- rules: [{action: FailJob, onExitCodes: {operator: In, values: [137]}}]
- rules: [{action: FailJob, onExitCodes: {operator: In, values: [1]}}]
- rules: [{action: FailJob, onExitCodes: {operator: NotIn, values: [1]}}]
- rules: [{action: FailJob, onPodConditions: [{type: DisruptionTarget}]}]
- rules: [{action: Count, onExitCodes: {operator: In, values: [137, 143]}}, {action: FailJob, onExitCodes: {operator: NotIn, values: [1]}}]
status.startTime: ["2026-05-01T00:00:00Z", null]
status.active: [1, 2, null]
status.terminating: [1, 0, null]
status.succeeded: [1, 2, null]
status.uncountedTerminatedPods: [{succeeded: [p1]}, {}, null]
status.conditions:
- [{type: Suspended, status: "True"}]
- [{type: Suspended, status: "False"}]
- [{type: Suspended, status: "True"}, {type: Failed, status: "True"}]
- [{type: Complete, status: "True"}]
- [{type: Complete, status: "False"}]
- [{type: FailureTarget, status: "True"}]
- [{type: Suspended, status: "True"}, {type: SuccessCriteriaMet, status: "True", reason: CompletionsReached}]
- [{type: SuccessCriteriaMet, status: "True", reason: SuccessPolicy}]
- [{type: DisruptionTarget, status: "True", reason: TerminationByKubelet}]
- [{type: Granted, status: "True", reason: Granted}]
- null
status.conditions.*.type: [Other]
status.conditions.*.status: ["False", "True"]
status.conditions.*.reason: [Other, Revoked]

# Pods and pod templates.
spec.restartPolicy: [Never, Always, null]
spec.containers:
- [{name: main}]
- [{name: main}, {name: second}]
- - name: main
    env: &allVariables
    - &name {name: DISTLOCK_NAME, value: ledger}
    - &token {name: DISTLOCK_FENCING_TOKEN, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: "metadata.annotations['distlock.dev/fencing-token']"}}}
    - &slot {name: DISTLOCK_SLOT, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: "metadata.annotations['distlock.dev/slot']"}}}
spec.containers.*.restartPolicy: [OnFailure]
spec.containers.*.env: &environments
- *allVariables
- [&other {name: POD, value: one}]
- [*other, *name]
- [*other, *token, *name]
- [*other, *token, *other]
- [*name, *other]
- [*name, *token, {name: DISTLOCK_SLOT, value: blue}]
- [*name, *token, *slot, {name: DISTLOCK_SCHEDULED_TIME, value: mine}]
- [{name: DISTLOCK_NAME, value: other}]
- [{name: DISTLOCK_FENCING_TOKEN, value: "1"}]
- null
spec.initContainers:
- [{name: init}]
- [{name: init, env: *allVariables}]
- [{name: init, command: [acquire, --until-ready, --key=$(POD)]}]
- null
spec.initContainers.*.env: *environments
spec.initContainers.*.envFrom: [[{configMapRef: {name: settings}}]]
spec.initContainers.*.command: [[acquire], [acquire, --until-ready], null]
spec.initContainers.*.args: [[ledger, --until-ready, --key, $(POD)-$(NODE)], [ledger, --key=$(POD)], [--until-ready], null]
status.phase: [Succeeded, Running, Failed]
status.containerStatuses:
- [{state: {terminated: {exitCode: 0}}}]
- [{state: {terminated: {exitCode: 1}}}]
- [{state: {running: {}}}]
- [{state: {terminated: {exitCode: 0}}}, {state: {running: {}}}]

# Claims.
distlock.dev/user: [alice, bob, *longText]
distlock.dev/declared-user: [bob, *longText]
distlock.dev/reason: [repair, other, *longText]
distlock.dev/link: ["https://example.com", *longText]
distlock.dev/hold-for: [90s, 1h, 30s, soon, *longText]
distlock.dev/for: [Job/shop/report, ""]
distlock.dev/done: ["true", " True", "false", maybe]
distlock.dev/pause-reason: [repair]
distlock.dev/released-token: ["7", "8"]
spec.lockName: [ledger, " ledger", "a, b", hub/ledger, 7]
spec.mode: [shared, Exclusive, Other, 7, null]
spec.ifHeld: [skip, Wait, 7, null]
spec.once: [report, "True", null]
spec.client: [p1-x, p2-x, null]
spec.holdSeconds: [60, 120, null]
spec.leaseDurationSeconds: [15, 30, null]

# Locks.
distlock.dev/alert-after: [48h, never, 0s, soon, 1x]
spec.perKey: [true, false, null]
spec.hub: [{name: main}, {name: other}, null]
spec.remember: [2, 1, 0, null]
spec.capacity: [2, 1, null]
spec.slots: [[red, blue], [red], null]
spec.minFencingToken: [500, null]
spec.minHoldSeconds: [60, 10, null]
spec.lockDelaySeconds: [60, 10, null]
spec.maxHoldSeconds: [60, null]
spec.maxHoldPolicy: [Fail, Requeue]
spec.startTimeoutSeconds: [60, 0]
status.fencingToken: [101, 6, 100, 500, 501]
status.waiting: [1, null]
status.closedSeconds: [60, 30, 61, null]
status.queuedWithCapacity: [true, null]
status.pinned: [[{owner: job/report}], null]
status.tokenTimes: [[{token: 5}], null]
status.lastGranted: [app/p1/a, claim/next, null]
status.lastClient: [p1-x, p2-x, null]
status.done: [[a], [a, b], [b], [a, b, c], [a, "run@1"], [a, "run@1", b], null]
status.slots:
- [{name: red, owner: app/p1/a}]
- [{name: red, owner: app/p2/b}]
- [{name: green, owner: app/p1/a}]
- [{name: red, owner: claim/next}]
- [{name: red, owner: app/p1/a}, {name: blue, owner: app/p1/a}]
- [{name: red, owner: app/p1/a}, {name: blue, owner: app/p2/b}]
- null
status.attributions:
- [{owner: app/p1/a}]
- [{owner: app/p1/a, user: alice}]
- [{owner: app/p1/a, user: bob}]
- [{owner: app/p2/b}]
- [{owner: claim/next}]
- null
status.holders:
- [&otherHold {owner: app/p2/b, mode: Shared, permits: 1, fencingToken: 4, leaseDurationSeconds: 15}]
- [*otherHold, {owner: job/report, ref: {kind: Job, name: report, uid: j1}, mode: Shared, permits: 1, fencingToken: 5}]
- [{owner: claim/pause, ref: {kind: LockClaim, name: distlock-pause-report.fix, uid: c1}, mode: Exclusive, permits: 1, fencingToken: 4}]
- null
status.holders.*.owner: &owners [app/p1/a, app/p2/b, claim/p1/a, job/p1/a, claim/next]
status.holders.*.ref: &references
- {kind: Pod, name: web, uid: p1}
- {kind: Pod, name: web, uid: p2}
- {kind: Pod, name: web, uid: ""}
- {kind: LockClaim, name: claim-p1, uid: c1}
- {kind: LockClaim, name: next, uid: p1}
- {kind: Job, name: claim-p1, uid: j1}
- null
status.holders.*.mode: &modes [Shared, Exclusive]
status.holders.*.permits: &permits [2, 1, 3, 1000001]
status.holders.*.leaseDurationSeconds: &leases [15, 1, 2, 3, 16, null]
status.holders.*.revokeTime: ["2026-04-01T00:00:00Z"]
status.holders.*.fencingToken: [6, 5]
status.queue: [null]
status.queue.*.owner: *owners
status.queue.*.ref: *references
status.queue.*.mode: *modes
status.queue.*.permits: *permits
status.queue.*.leaseDurationSeconds: *leases
status.queue.*.client: [p2-x, p3-x, null]

# The webhook configuration.
webhooks: [null, [{name: one, clientConfig: {url: "https://127.0.0.1"}}, {name: two, clientConfig: {}}]]
webhooks.*.clientConfig: [{caBundle: bmV3}, {url: "https://127.0.0.1"}, {service: {name: other}}]
webhooks.*.failurePolicy: [Ignore, Fail]
