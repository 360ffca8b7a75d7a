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
