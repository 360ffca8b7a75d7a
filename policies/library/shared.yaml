# Expressions that several policies share.

# Detects a write that reports the success of a pod that was being terminated.
#
# Inputs:  object and oldObject, the pod in a status write. Its annotation retry-interrupted says what interrupts it:
#
#            Value        Set for                           A deletion   A termination by the kubelet
#            Always       run-once work                     yes          yes
#            ByKubelet    run-once work that has finished   no           yes
#            BestEffort   other work                        yes          no
#
# Result:  true if the phase becomes Succeeded after such an interruption. False without the annotation.
# Example: true if a node drain evicts a working pod, which handles SIGTERM by exiting with code 0.
podWasInterrupted: |
  object.?status.?phase.orValue('') == 'Succeeded' && oldObject != null && oldObject.?status.?phase.orValue('') != 'Succeeded'
  && oldObject.metadata.?annotations[?'gate.distlock.dev/retry-interrupted'].optMap(retry,
    retry != 'ByKubelet' && has(oldObject.metadata.deletionTimestamp)
    || retry != 'BestEffort' && [object.status.?conditions.orValue([])].exists(all, all.size() > 1024 || all.exists(c,
      c.type == 'DisruptionTarget' && c.status == 'True' && c.?reason.orValue('') == 'TerminationByKubelet'))).orValue(false)

keysToSearch(entries): |
  entries.size() <= 256 ? dyn(entries) : dyn(variables.knownKeys.filter(k, k in entries))

heldBackValues: |
  {'prefix': heldBackPrefix, 'byManifest': heldBackByManifest, 'pattern': heldBackPattern}

gatedBeforeOrAfter: |
  [dyn(object), dyn(oldObject)].exists(o, o != null && o.metadata.?labels[?'distlock.dev/gated'].hasValue())
