parts:
- &gatedMetadata
  annotations: {distlock.dev/lock: ledger, distlock.dev/fencing-token: "7", gate.distlock.dev/retry-interrupted: Always}
  labels: {distlock.dev/gated: "true"}
  ownerReferences: [{apiVersion: batch/v1, kind: Job, name: report, controller: true}]
- &gatedPod {apiVersion: v1, kind: Pod, metadata: *gatedMetadata, spec: {restartPolicy: Never}}
- &runningPod {<<: *gatedPod, status: {phase: Running}}
- &evictedPod {<<: *runningPod, metadata: {<<: *gatedMetadata, deletionTimestamp: "2026-06-01T00:00:00Z"}}
- &locked {annotations: {distlock.dev/lock: ledger}}
- &startupLock {template: {spec: {initContainers: [{name: init, command: [acquire, --until-ready], args: [--key=$(POD)]}]}}}
scenarios:
- name: new pod
  weight: 8
  requests:
  - {user: "system:serviceaccount:kube-system:job-controller", object: *gatedPod}
  - object: *gatedPod
  - object: {apiVersion: v1, kind: Pod, metadata: *locked}
  themes:
  - [pod field spec.containers, pod field spec.containers.*.env, pod field spec.initContainers, pod field spec.initContainers.*.env]
  - [pod field spec.containers.*.env, pod annotation distlock.dev/slot, pod annotation gate.distlock.dev/scheduled-time]
  - [pod annotation distlock.dev/lock, pod annotation distlock.dev/fencing-token, pod label distlock.dev/gated, pod annotation distlock.io/lock]
  - [pod field spec.restartPolicy, pod field metadata.ownerReferences, pod annotation helm.sh/hook]
  - [request field user, pod field metadata.managedFields, pod annotation gate.distlock.dev/queue, pod label kueue.x-k8s.io/managed]

- name: update of a pod
  weight: 8
  requests:
  - {oldObject: *runningPod, object: *runningPod}
  - subResource: status
    oldObject: *runningPod
    object: {<<: *gatedPod, status: {phase: Running, containerStatuses: [{state: {terminated: {exitCode: 0}}}]}}
  - {subResource: status, oldObject: *evictedPod, object: {<<: *evictedPod, status: {phase: Succeeded}}}
  - subResource: status
    oldObject: *runningPod
    object: {<<: *gatedPod, status: {phase: Succeeded, conditions: [{type: DisruptionTarget, status: "True", reason: TerminationByKubelet}]}}
  themes:
  - [pod annotation gate.distlock.dev/retry-interrupted, pod field metadata.deletionTimestamp, pod field status.phase, pod field status.conditions]
  - [pod field status.conditions.*.type, pod field status.conditions.*.status, pod field status.conditions.*.reason]
  - [pod field status.containerStatuses, pod field spec.containers, pod field spec.containers.*.restartPolicy]
  - - pod annotation distlock.dev/fencing-token
    - pod annotation gate.distlock.dev/retry-interrupted
    - pod label distlock.dev/gated
    - pod label controller-uid
    - pod label app

- name: other workloads
  weight: 8
  requests:
  - object: &deployment {apiVersion: apps/v1, kind: Deployment, metadata: *locked}
  - {oldObject: *deployment, object: *deployment}
  - object: {<<: *deployment, kind: StatefulSet}
  - object: {<<: *deployment, kind: DaemonSet}
  - object: {<<: *deployment, kind: ReplicaSet}
  - object: &replicationController {apiVersion: v1, kind: ReplicationController, metadata: *locked}
  - {oldObject: *replicationController, object: *replicationController}
  - object: {apiVersion: argoproj.io/v1alpha1, kind: Rollout, metadata: *locked, spec: {}}
  - object: {apiVersion: argoproj.io/v1alpha1, kind: Workflow, metadata: *locked, spec: {}}
  - object: {apiVersion: argoproj.io/v1alpha1, kind: CronWorkflow, metadata: *locked, spec: {}}
  - object: {apiVersion: tekton.dev/v1, kind: TaskRun, metadata: *locked, spec: {}}
  - object: {apiVersion: tekton.dev/v1, kind: PipelineRun, metadata: *locked, spec: {}}
  - object: {apiVersion: jobset.x-k8s.io/v1alpha2, kind: JobSet, metadata: *locked, spec: {}}
  - object: {apiVersion: kubeflow.org/v2beta1, kind: MPIJob, metadata: *locked, spec: {}}
  - object: {apiVersion: kubeflow.org/v1, kind: PyTorchJob, metadata: *locked, spec: {}}
  - object: {apiVersion: trainer.kubeflow.org/v1alpha1, kind: TrainJob, metadata: *locked, spec: {}}
  - object: {apiVersion: sparkoperator.k8s.io/v1beta2, kind: SparkApplication, metadata: *locked, spec: {}}
  - object: {apiVersion: sparkoperator.k8s.io/v1beta2, kind: ScheduledSparkApplication, metadata: *locked, spec: {}}
  - object: {apiVersion: batch.volcano.sh/v1alpha1, kind: Job, metadata: *locked, spec: {}}
  themes:
  - [any annotation distlock.dev/lock, any annotation distlock.io/lock, any annotation district, object field metadata.ownerReferences]
  - [any annotation distlock.dev/once, object field spec.parallelism, object field spec.podFailurePolicy, object annotation gate.distlock.dev/respelled]
  - [object annotation kubectl.kubernetes.io/last-applied-configuration, object field metadata.managedFields, pod annotation gate.distlock.dev/promoted]

- name: startup lock
  weight: 3
  requests:
  - object: {apiVersion: apps/v1, kind: Deployment, spec: *startupLock}
  - object: {apiVersion: apps/v1, kind: StatefulSet, metadata: *locked, spec: *startupLock}
  - object: {apiVersion: apps/v1, kind: ReplicaSet, spec: *startupLock}
  - object: {apiVersion: v1, kind: ReplicationController, metadata: *locked, spec: *startupLock}
  themes:
  - - pod field spec.initContainers
    - pod field spec.initContainers.*.command
    - pod field spec.initContainers.*.args
    - pod field spec.initContainers.*.env
    - pod field spec.initContainers.*.envFrom
