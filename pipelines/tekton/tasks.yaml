# Tasks that hold a DistLock for a whole PipelineRun: run distlock-acquire first, and distlock-release in finally. They use
# no shell, so parameters are only ever arguments. See docs/tasks/pipelines.md.
apiVersion: tekton.dev/v1
kind: Task
metadata:
  name: distlock-acquire
spec:
  description: Waits for a DistLock, and holds it until distlock-release runs or the time is up.
  params:
  - {name: image, description: The DistLock image.}
  - {name: lock, description: "The name of the lock, or several names separated by commas."}
  - {name: claim, description: A name for the LockClaim that is unique to this PipelineRun.}
  - {name: namespace, default: "", description: The namespace of the lock. Defaults to that of the PipelineRun.}
  - {name: for, default: 70m, description: When the hold ends if it is not released. It must exceed the PipelineRun's timeout.}
  - {name: wait, default: 0s, description: How long to wait for the lock. 0s waits until the Task times out.}
  - {name: reason, default: "", description: Why the lock is held. Defaults to the name of the Pipeline.}
  - {name: dashboard, default: "", description: "The URL of the Tekton Dashboard, for a link to the PipelineRun."}
  results:
  - {name: token, description: The fencing token.}
  steps:
  - name: acquire
    image: $(params.image)
    command: [kubectl-distlock, acquire]
    args:
    - --namespace=$(params.namespace)
    - --claim=$(params.claim)
    - --for=$(params.for)
    - --wait=$(params.wait)
    - --reason=$(params.reason)
    - --token-file=$(results.token.path)
    - --
    - $(params.lock)
    env:
    - {name: TEKTON_DASHBOARD, value: $(params.dashboard)}
    - {name: TEKTON_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
    - {name: TEKTON_PIPELINE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['tekton.dev/pipeline']"}}}
    - {name: TEKTON_PIPELINE_RUN, valueFrom: {fieldRef: {fieldPath: "metadata.labels['tekton.dev/pipelineRun']"}}}
---
apiVersion: tekton.dev/v1
kind: Task
metadata:
  name: distlock-release
spec:
  description: Releases the hold of distlock-acquire, or leaves the queue. It succeeds if there is nothing to release.
  params:
  - {name: image, description: The DistLock image.}
  - {name: claim, description: The same value as for distlock-acquire.}
  - {name: namespace, default: "", description: The same value as for distlock-acquire.}
  steps:
  - name: release
    image: $(params.image)
    command: [kubectl-distlock, release]
    args:
    - --namespace=$(params.namespace)
    - lockclaim/$(params.claim)
