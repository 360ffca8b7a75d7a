package remedy

// DeleteFailedPod is the remedy for a pod that holds a startup lock and has failed to start.
const DeleteFailedPod Remedy = "Fix the cause, or roll back the release. To free the lock: kubectl delete -n %s pod %s"
