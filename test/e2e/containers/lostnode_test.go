package containers

import (
	"context"
	"strings"
	"sync"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// secondNode is a mutex for the tests that disconnect the second node.
var secondNode sync.Mutex

// onSecondNode creates a fixture whose pods run on the second node.
func onSecondNode(t *testing.T) *nodeFixture {
	t.Helper()
	t.Parallel()
	secondNode.Lock()
	t.Cleanup(secondNode.Unlock)
	nodes := testSite.Nodes()
	return fixtureOn(t, nodes[1], nodes[0])
}

// lose stops the node's kubelet and containerd. They are restarted when the test ends, if not before.
func (s *nodeFixture) lose() {
	s.Helper()
	s.Cleanup(func() {
		if err := s.defaultNode.Reconnect(context.WithoutCancel(s.Context())); err != nil {
			s.Error(err)
		}
	})
	fixture.Must(s, s.defaultNode.Disconnect(s.Context()))
}

// The pods of an unreachable node may still run, so the lock stays held even after they are deleted and have exited.
func TestLostNode_ReturnsWithItsLocks(t *testing.T) {
	s := onSecondNode(t)
	for _, name := range []string{"stays", "evicted", "finishes"} {
		s.lock(name)
	}
	s.job("stays", "stays", []string{"-for=10m"})
	s.job("evicted", "evicted", []string{"-for=10m,1s"}, func(j *batchv1.JobSpec) {
		j.Template.Spec.Tolerations = append(j.Template.Spec.Tolerations, corev1.Toleration{ // one second, and not five minutes
			Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: new(int64(1)),
		})
	})
	s.job("finishes", "finishes", []string{"-for=15s"})
	for _, name := range []string{"stays", "evicted", "finishes"} {
		s.awaitEntry(1, guard.Started, name)
		s.job("next-"+name, name, nil, onHealthyNode)
	}
	evicted := s.podOf("evicted")

	lost := s.logTime()
	s.lose()
	s.untilReady(corev1.ConditionUnknown)
	t.Logf("the node was called lost after %s", formatDuration(s.logTime()-lost))
	fixture.Await(s, c, evicted, "terminating", func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	s.awaitEntry(1, guard.Ended, "finishes")
	t.Log("what an operator sees:\n" + s.describeCluster())
	for _, name := range []string{"stays", "evicted", "finishes"} {
		if holder := s.holderOf(name); holder != name {
			t.Errorf("%s is held by %s", name, holder)
		}
	}

	fixture.Must(s, s.defaultNode.Reconnect(t.Context()))
	returned := s.logTime()
	second, next, finished := s.awaitEntry(2, guard.Started, "evicted"), s.awaitEntry(1, guard.Started, "next-evicted"), s.awaitEntry(1, guard.Started, "next-finishes")
	s.expectNoOverlap()
	t.Logf("after its return: the evicted Job began again after %s, the one behind it after %s; the one behind the finished Job after %s",
		formatDuration(second.At-returned), formatDuration(next.At-returned), formatDuration(finished.At-returned))
	if log := s.log(); count(log, "stays") != 1 || s.holderOf("stays") != "stays" {
		t.Errorf("a Job that was not evicted was interrupted: %s", text(log))
	}
}

// If a lost node's pods or its Node are force-deleted while they still run, two processes overlap. They have different
// tokens if the hold was revoked first, and the same token if one pod replaces another in the same Job.
func TestLostNode_RemovedButStillRunning(t *testing.T) {
	s := onSecondNode(t)
	s.lock("revoked")
	s.lock("replaced")
	s.job("revoked", "revoked", []string{"-for=10m"})
	s.job("replaced", "replaced", []string{"-for=10m"}, onEitherNode(s.defaultNode))
	first, kept := s.awaitEntry(1, guard.Started, "revoked"), s.awaitEntry(1, guard.Started, "replaced")
	s.job("next", "revoked", []string{"-for=10m"}, onHealthyNode)
	s.untilWaiting("revoked", 1)

	s.lose()
	out := shell(t, "node="+s.defaultNode.Name()+"\n"+env.Commands(t, "docs/operations/troubleshooting.md", "lost"))
	if !strings.Contains(out, first.Pod) || !strings.Contains(out, kept.Pod) || strings.Contains(out, "next") {
		t.Errorf("the pods on the lost node: %s", out)
	}
	s.revoke("revoked")
	fixture.Await(s, c, s.podOf("revoked"), "terminating", func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	if holder := s.holderOf("revoked"); holder != "revoked" {
		t.Errorf("the lock went to %s while the pod was terminating", holder)
	}
	forced := s.logTime()
	for _, job := range []string{"revoked", "replaced"} {
		fixture.Must(s, c.Delete(t.Context(), s.podOf(job), client.GracePeriodSeconds(0)))
	}
	next := s.awaitEntry(1, guard.Overlap, "next")
	t.Logf("pods deleted by force: the next Job began after %s, with token %d after %d", formatDuration(next.At-forced), next.Token, first.Token)
	if next.Token <= first.Token {
		t.Errorf("token %d after %d", next.Token, first.Token)
	}
	if left := s.podOf("replaced"); left.Name != kept.Pod || left.DeletionTimestamp == nil {
		t.Errorf("of the Job that was not revoked there is the pod %s, and not %s, terminating", left.Name, kept.Pod)
	}
	t.Log("what an operator sees:\n" + s.describeCluster())

	removed := s.logTime()
	fixture.Must(s, c.Delete(t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: s.defaultNode.Name()}}))
	replacement := s.awaitEntry(1, guard.Overlap, "replaced")
	t.Logf("the node was removed: the replacement in the other Job began after %s, with token %d after %d", formatDuration(replacement.At-removed), replacement.Token, kept.Token)
	if replacement.Token != kept.Token {
		t.Errorf("token %d after %d", replacement.Token, kept.Token)
	}

	returned := s.logTime()
	fixture.Must(s, s.defaultNode.Reconnect(t.Context()))
	if !fixture.Eventually(s, func() bool { return len(s.processes(first.Pod))+len(s.processes(kept.Pod)) == 0 }) {
		t.Error("the node has returned, and its processes are still running")
	}
	t.Logf("the node has returned, and its orphaned processes ended after %s", formatDuration(s.logTime()-returned))
}

// describeCluster returns the cluster state that an operator would see.
func (s *nodeFixture) describeCluster() string {
	s.Helper()
	return shell(s.T, "kubectl get nodes; kubectl -n "+s.ns+" get distlocks,jobs,pods")
}

// onHealthyNode schedules a Job's pods on the healthy node.
func onHealthyNode(j *batchv1.JobSpec) {
	j.Template.Spec.NodeSelector = map[string]string{corev1.LabelHostname: testSite.Nodes()[0].Name()}
}

// onEitherNode lets a Job's pods run on either node, with a preference for the first.
func onEitherNode(first node) func(*batchv1.JobSpec) {
	return func(j *batchv1.JobSpec) {
		j.Template.Spec.NodeSelector = nil
		j.Template.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
			PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{{
				Weight: 100, Preference: corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{{
					Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{first.Name()},
				}}},
			}},
		}}
	}
}

func (s *nodeFixture) untilReady(ready corev1.ConditionStatus) {
	s.Helper()
	fixture.Await(s, c, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: s.defaultNode.Name()}}, "Ready="+string(ready), func(n *corev1.Node) bool {
		for _, condition := range n.Status.Conditions {
			if condition.Type == corev1.NodeReady {
				return condition.Status == ready
			}
		}
		return false
	})
}

// podOf returns the only pod of a Job.
func (s *nodeFixture) podOf(job string) *corev1.Pod {
	s.Helper()
	var pods corev1.PodList
	fixture.Must(s, c.List(s.Context(), &pods, client.InNamespace(s.ns), client.MatchingLabels{batchv1.JobNameLabel: job}))
	if len(pods.Items) != 1 {
		s.Fatalf("Job %s has %d pods", job, len(pods.Items))
	}
	return &pods.Items[0]
}

// holderOf returns the name of the object that holds a lock.
func (s *nodeFixture) holderOf(lock string) string {
	s.Helper()
	l := &v1alpha1.DistLock{}
	fixture.Must(s, c.Get(s.Context(), client.ObjectKey{Namespace: s.ns, Name: lock}, l))
	if len(l.Status.Holders) == 0 {
		return ""
	}
	return l.Status.Holders[0].Ref.Name
}

// count returns the number of processes that a pod has started.
func count(log []guard.Entry, who string) (n int) {
	for _, e := range log {
		if matchEntry(guard.Started, who)(e) || matchEntry(guard.Overlap, who)(e) {
			n++
		}
	}
	return n
}
