package remedy

// MoveReplica is the remedy for controller replicas that share a node. Unlike a rollout, it leaves the Deployment as
// its manifest describes it.
const MoveReplica Remedy = "If that node has room, move one replica: kubectl delete -n %s pod %s"
