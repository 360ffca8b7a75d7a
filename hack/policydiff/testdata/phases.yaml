# The writes in the life of an ordinary Job, for TestCosts_OrdinaryJobs.
parts:
- &unrelatedJob
  kind: Job
  metadata: &unrelatedMetadata
    annotations: {example.com/owner: accounting}
    labels: &jobLabels {app: books, batch.kubernetes.io/job-name: report, batch.kubernetes.io/controller-uid: j1}
    managedFields: [&author {manager: kubectl-create, operation: Update, fieldsV1: {"f:spec": {"f:template": {}}}}]
  spec:
    template:
      metadata: {labels: *jobLabels}
      spec: &podSpec {restartPolicy: Never, containers: [{name: main, env: [{name: REGION, value: east}]}]}
- &gatedMetadata
  annotations: {distlock.dev/lock: ledger}
  labels: &gatedLabels {<<: *jobLabels, distlock.dev/gated: "true"}
  managedFields: [*author]
- &waitingJob
  kind: Job
  metadata: *gatedMetadata
  spec: &waitingSpec
    suspend: true
    podReplacementPolicy: Failed
    template:
      metadata:
        annotations: &waitingAnnotations {distlock.dev/lock: ledger, gate.distlock.dev/retry-interrupted: BestEffort}
        labels: *gatedLabels
      spec: *podSpec
- &suspended {conditions: [{type: Suspended, status: "True"}]}
- &runningJob
  kind: Job
  metadata: *gatedMetadata
  spec:
    <<: *waitingSpec
    suspend: false
    template:
      metadata:
        annotations: &podAnnotations {<<: *waitingAnnotations, distlock.dev/fencing-token: "7"}
        labels: *gatedLabels
      spec: *podSpec
- &active {startTime: "2026-04-01T00:00:01Z", active: 1}
- &succeeded {startTime: "2026-04-01T00:00:01Z", uncountedTerminatedPods: {succeeded: [p1]}}
- &pod
  apiVersion: v1
  kind: Pod
  metadata: &podMetadata
    annotations: *podAnnotations
    labels: *gatedLabels
    ownerReferences: [{apiVersion: batch/v1, kind: Job, name: report, controller: true}]
    finalizers: [batch.kubernetes.io/job-tracking]
  spec: *podSpec
- &runningPod {<<: *pod, status: {phase: Running, containerStatuses: [{state: {running: {}}}]}}
- &succeededPod {<<: *pod, status: {phase: Succeeded, containerStatuses: [{state: {terminated: {exitCode: 0}}}]}}
- &jobController system:serviceaccount:kube-system:job-controller
phases:
- name: creation of an unrelated Job
  allowedPercent: 0
  requests:
  - {user: alice, fieldManager: kubectl-create, object: *unrelatedJob}
- name: update of an unrelated Job
  allowedPercent: 0
  requests:
  - user: alice
    fieldManager: kubectl-client-side-apply
    oldObject: *unrelatedJob
    object: {<<: *unrelatedJob, metadata: {<<: *unrelatedMetadata, annotations: {example.com/owner: sales}}}
- name: creation of a gated Job
  allowedPercent: 5
  requests:
  - user: alice
    fieldManager: kubectl-create
    object: {<<: *unrelatedJob, metadata: {<<: *unrelatedMetadata, annotations: {distlock.dev/lock: ledger}}}
  - {user: *jobController, subResource: status, oldObject: *waitingJob, object: {<<: *waitingJob, status: *suspended}}
- name: update of a waiting Job
  allowedPercent: 5
  requests:
  - user: alice
    fieldManager: kubectl-client-side-apply
    oldObject: {<<: *waitingJob, status: *suspended}
    object: {<<: *waitingJob, metadata: {<<: *gatedMetadata, annotations: {distlock.dev/lock: ledger, example.com/owner: sales}}, status: *suspended}
- name: start of a gated Job
  allowedPercent: 5
  requests:
  - user: system:serviceaccount:distlock-system:distlock-controller-manager
    oldObject: {<<: *waitingJob, status: *suspended}
    object:
      <<: *runningJob
      metadata:
        <<: *gatedMetadata
        managedFields: [*author, {manager: manager, operation: Update, fieldsV1: {"f:spec": {"f:suspend": {}, "f:template": {}}}}]
      status: *suspended
  - {user: *jobController, object: *pod}
  - user: *jobController
    subResource: status
    oldObject: {<<: *runningJob, status: *suspended}
    object: {<<: *runningJob, status: {<<: *active, conditions: [{type: Suspended, status: "False"}]}}
  - {user: "system:node:one", subResource: status, oldObject: *pod, object: *runningPod}
- name: completion of a gated Job
  allowedPercent: 5
  requests:
  - {user: "system:node:one", subResource: status, oldObject: *runningPod, object: *succeededPod}
  - {user: *jobController, subResource: status, oldObject: {<<: *runningJob, status: *active}, object: {<<: *runningJob, status: *succeeded}}
  - {user: *jobController, oldObject: *succeededPod, object: {<<: *succeededPod, metadata: {<<: *podMetadata, finalizers: []}}}
  - user: *jobController
    subResource: status
    oldObject: {<<: *runningJob, status: *succeeded}
    object:
      <<: *runningJob
      status:
        startTime: "2026-04-01T00:00:01Z"
        succeeded: 1
        conditions: [{type: SuccessCriteriaMet, status: "True", reason: CompletionsReached}, {type: Complete, status: "True"}]
