# The environment variables that a gated pod's containers get.

containersOf(pod): pod.spec.containers + pod.spec.?initContainers.orValue([])
envOf(container): container.?env.orValue([])
defines(env, name): env.exists(variable, variable.name == name)

# The kubelet reads the token and the slot from the pod's annotations.
tokenFieldPath: |
  "metadata.annotations['distlock.dev/fencing-token']"
slotFieldPath: |
  "metadata.annotations['distlock.dev/slot']"
fieldPathOf(variable): variable.?valueFrom.?fieldRef.?fieldPath.orValue('')

variableWithValue(name, value): |
  {'name': dyn(name), 'value': dyn(string(value))}
variableFromField(name, fieldPath): |
  {'name': dyn(name), 'valueFrom': dyn({'fieldRef': {'apiVersion': 'v1', 'fieldPath': fieldPath}})}

slotVariable: variableFromField('DISTLOCK_SLOT', slotFieldPath)

# These are in reverse order, because each is prepended.
lockVariables(lock): |
  [slotVariable, variableFromField('DISTLOCK_FENCING_TOKEN', tokenFieldPath), variableWithValue('DISTLOCK_NAME', lock)]
