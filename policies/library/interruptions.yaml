# When the exit code 0 of a pod does not mean that its work is done. An example is a node drain that evicts a working pod, which
# handles SIGTERM by exiting with that code. The annotation retry-interrupted says what interrupts a pod:
#
#   Value        Set for                           A deletion   A termination by the kubelet
#   Always       run-once work                     yes          yes
#   ByKubelet    run-once work that has finished   no           yes
#   BestEffort   other work                        yes          no
#
# Nothing interrupts a pod without the annotation.

retryKey: "'gate.distlock.dev/retry-interrupted'"
phaseOf(pod): pod.?status.?phase.orValue('')

# Only such a pod's success is rejected if the gate has not marked it as failed.
hasRunOnceWork(pod): pod.metadata.?annotations[?retryKey].orValue('BestEffort') != 'BestEffort'
isInterruptedByDeletion(pod): pod.metadata.?annotations[?retryKey].orValue('ByKubelet') != 'ByKubelet'

mayBeTerminatedByKubelet(pod): |
  !isShort(conditionsOf(pod))
  || conditionsOf(pod).exists(condition,
    condition.type == 'DisruptionTarget' && condition.status == 'True' && condition.?reason.orValue('') == 'TerminationByKubelet')

reportsSuccess: phaseOf(object) == 'Succeeded' && phaseOf(oldObject) != 'Succeeded'

# The write reports the success of an interrupted pod.
reportsInterruptedSuccess: |
  reportsSuccess
  && (isInterruptedByDeletion(oldObject) && isBeingDeleted(oldObject) || hasRunOnceWork(oldObject) && mayBeTerminatedByKubelet(object))
