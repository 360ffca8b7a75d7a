package doctor

import (
	"context"
	"slices"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/remedy"
)

// nodesPerPage bounds the memory for a list of nodes.
const nodesPerPage = 100

// checkPlacement warns if all replicas share a node, although another could run one. That is only advice, so a failed
// request is neither a problem nor an incomplete check.
func (d *doctor) checkPlacement(ctx context.Context, c *Check) {
	status := d.deployment.Status
	isSettled := status.ReadyReplicas == status.Replicas && status.UpdatedReplicas == status.Replicas
	if !isSettled { // the remedy could delete the only ready replica
		return
	}
	var pods corev1.PodList
	if err := d.List(ctx, &pods, client.InNamespace(d.deployment.Namespace), ControllerLabels); err != nil {
		return
	}
	replicas := slices.DeleteFunc(pods.Items, func(p corev1.Pod) bool {
		return p.DeletionTimestamp != nil || p.Status.Phase != corev1.PodRunning
	})
	if len(replicas) < 2 {
		return
	}
	first := &replicas[0]
	areSpread := slices.ContainsFunc(replicas, func(p corev1.Pod) bool { return p.Spec.NodeName != first.Spec.NodeName })
	if areSpread {
		return
	}
	if other := d.otherNodeFor(ctx, first); other != "" {
		c.warnf("ReplicasShareNode", remedy.MoveReplica.Text(first.Namespace, first.Name),
			"All controller replicas would be lost with node %s, although node %s could run one", first.Spec.NodeName, other)
	}
}

// otherNodeFor returns another node that accepts a pod, or "" if there is none or the nodes can't be read.
func (d *doctor) otherNodeFor(ctx context.Context, pod *corev1.Pod) string {
	page := ""
	for {
		var nodes corev1.NodeList
		if err := d.List(ctx, &nodes, client.Limit(nodesPerPage), client.Continue(page)); err != nil {
			return ""
		}
		for _, node := range nodes.Items {
			if node.Name != pod.Spec.NodeName && accepts(&node, pod) {
				return node.Name
			}
		}
		page = nodes.Continue
		if page == "" {
			return ""
		}
	}
}

// accepts reports whether a node's state, labels and taints allow a pod. It does not check for free resources. A taint
// with PreferNoSchedule counts too, because it outweighs the spread in the scheduler's default scores.
func accepts(node *corev1.Node, pod *corev1.Pod) bool {
	isReady := slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
	if !isReady || node.Spec.Unschedulable {
		return false
	}
	const comparisonOperators = true // the API server stores them only if the cluster supports them
	_, repels := scheduling.FindMatchingUntoleratedTaint(logr.Discard(), node.Spec.Taints, pod.Spec.Tolerations, nil, comparisonOperators)
	matches, err := nodeaffinity.GetRequiredNodeAffinity(pod).Match(node)
	return err == nil && matches && !repels
}
