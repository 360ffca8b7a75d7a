# The environment variables that a gated pod's containers get.

containersOf(pod): pod.spec.containers + pod.spec.?initContainers.orValue([])
envOf(container): container.?env.orValue([])

# The kubelet reads the token and the slot from the pod's annotations.
tokenFieldPath: |
  "metadata.annotations['distlock.dev/fencing-token']"
fieldPathOf(variable): variable.?valueFrom.?fieldRef.?fieldPath.orValue('')
