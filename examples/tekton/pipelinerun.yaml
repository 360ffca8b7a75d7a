# Holds a lock while a Task runs. Set distlock-image, and put in your own Task.
# See docs/scripts/pipelines.md.
apiVersion: tekton.dev/v1
kind: PipelineRun
metadata:
  generateName: deploy-
spec:
  params:
  - name: distlock-image
    value: example.com/distlock
  taskRunSpecs:   # only these two get a token that can end holds
  - pipelineTaskName: lock
    serviceAccountName: pipeline
  - pipelineTaskName: unlock
    serviceAccountName: pipeline
  timeouts:
    pipeline: 1h
    tasks: 55m   # leaves time for finally
  pipelineSpec:
    params:
    - name: distlock-image
    tasks:
    - name: lock
      taskRef:
        name: distlock-acquire
      params:
      - name: image
        value: $(params.distlock-image)
      - name: lock
        value: staging
      - name: claim
        value: tekton-$(context.pipelineRun.uid)
    - name: deploy   # it runs after the lock is acquired, because it uses the result
      taskRef:
        name: deploy
      params:
      - name: token
        value: $(tasks.lock.results.token)
    finally:
    - name: unlock
      taskRef:
        name: distlock-finish
      when:
      - input: $(tasks.lock.status)
        operator: notin
        values: [None]
      params:
      - name: image
        value: $(params.distlock-image)
      - name: claim
        value: tekton-$(context.pipelineRun.uid)
      - name: status
        value: $(tasks.status)
