package containers

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// managers guards the controller replicas. A test that disrupts them takes the write lock, and one that needs a leader
// takes the read lock.
var managers sync.RWMutex

// election is the longest time without a leader after a kill: a 15 s lease, plus two standby polls of up to 4.4 s,
// plus a margin for a busy machine.
const election = 15*time.Second + 2*4400*time.Millisecond + 6*time.Second

// When the leader is killed, no hold expires and another replica soon leads.
func TestFailover_LeaderKilled(t *testing.T) {
	s := newNodeFixture(t)
	managers.Lock()
	defer managers.Unlock()
	s.account()
	s.lock("kept")
	s.lock("handed")
	s.lock("jobs")
	s.holder("kept", "kept", []string{"-for=10m"}) // its lease is shorter than the election
	s.holder("handing", "handed", []string{"-for=10m"})
	s.job("first", "jobs", []string{"-for=10m"}, func(j *batchv1.JobSpec) { j.BackoffLimit = new(int32(0)) })
	s.awaitEntry(1, guard.Started, "handing")
	first := s.awaitEntry(1, guard.Started, "first")
	s.awaitEntry(1, guard.Started, "kept")
	s.holder("handed", "handed", []string{"-for=1s"})
	s.job("second", "jobs", nil)
	s.untilWaiting("handed", 1)
	s.untilWaiting("jobs", 1)

	leader := awaitLeader(s, "")
	pod, _, _ := strings.Cut(leader, "_")
	pids := processes(t, s.defaultNode, "HOSTNAME="+pod)
	if len(pids) != 1 {
		t.Fatalf("the leader %s has the processes %v", leader, pids)
	}
	killed := s.logTime()
	_, err := s.defaultNode.Shell(t.Context(), "kill -9 "+pids[0])
	fixture.Must(s, err)
	s.signal("TERM", "handing")
	s.signal("TERM", first.Pod)
	awaitLeader(s, leader) // this may be another process in the same pod
	elected := s.logTime()
	handed, next := s.awaitEntry(1, guard.Started, "handed"), s.awaitEntry(1, guard.Started, "second")
	t.Logf("the leader was killed; a program handed its lock on within %s; another one led after %s, and the next Job began after %s",
		formatDuration(handed.At-s.awaitEntry(1, guard.Ended, "handing").At), formatDuration(elected-killed), formatDuration(next.At-killed))
	if took := elected - killed; took > election {
		t.Errorf("there was no leader for %s", took)
	}
	s.expectNoOverlap()
	s.expectStillHeld("kept")
	untilRolledOut(s)
}

// A rolling update of the controller under load loses nothing.
func TestFailover_RollingUpdateUnderLoad(t *testing.T) {
	const jobs, programs = 12, 12
	s := newNodeFixture(t)
	managers.Lock()
	defer managers.Unlock()
	s.account()
	s.lock("kept")
	s.lock("ledger")
	s.holder("kept", "kept", []string{"-for=10m"})
	s.awaitEntry(1, guard.Started, "kept")
	for i := range jobs {
		s.job(fmt.Sprintf("job-%02d", i), "ledger", nil)
	}
	for i := range programs {
		s.holder(fmt.Sprintf("program-%02d", i), "ledger", nil)
	}
	s.awaitEntry(2, guard.Started, "")
	before := s.logTime()
	fixture.Must(s, c.Patch(t.Context(), deployment(), client.RawPatch(types.StrategicMergePatchType, fmt.Appendf(nil,
		`{"spec": {"template": {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": %q}}}}}`, time.Now().Format(time.RFC3339)))))
	untilRolledOut(s)
	after := s.logTime()
	s.awaitEntry(jobs, guard.Ended, "job-")
	s.awaitEntry(programs, guard.Ended, "program-")
	s.expectNoOverlap()
	s.expectStillHeld("kept")
	s.expectWithinResourceRequests()

	log := slices.DeleteFunc(s.log(), func(e guard.Entry) bool { return e.Lock != "ledger" })
	if want := 2 * (jobs + programs); len(log) != want {
		t.Errorf("%d beginnings and ends, want %d: %s", len(log), want, text(log))
	}
	var longest time.Duration
	for i := 1; i < len(log); i++ {
		if log[i].Event == guard.Started {
			longest = max(longest, log[i].At-log[i-1].At)
		}
	}
	t.Logf("the update took %s; the lock was free for at most %s", formatDuration(after-before), formatDuration(longest))
}

// expectWithinResourceRequests checks that the replicas stay within their resource requests, and that no probe has
// restarted one.
func (s *nodeFixture) expectWithinResourceRequests() {
	s.Helper()
	var pods corev1.PodList
	fixture.Must(s, c.List(s.Context(), &pods, client.InNamespace(v1alpha1.ControllerNamespace)))
	for _, p := range pods.Items {
		if n := p.Status.ContainerStatuses[0].RestartCount; n > 0 {
			s.Errorf("%s was restarted %d times", p.Name, n)
			continue
		}
		pid := processes(s.T, s.defaultNode, "HOSTNAME="+p.Name)
		out, err := s.defaultNode.Shell(s.Context(), "awk '/^VmHWM:/ {print $2}' /proc/"+strings.Join(pid, " ")+"/status")
		fixture.Must(s, err)
		most, err := resource.ParseQuantity(strings.TrimSpace(out) + "Ki")
		fixture.Must(s, err)
		asked := p.Spec.Containers[0].Resources.Requests.Memory()
		s.Logf("%s took %d MiB at most", p.Name, most.Value()>>20)
		if most.Cmp(*asked) > 0 {
			s.Errorf("%s used %s, and requests %s", p.Name, most.String(), asked)
		}
	}
}

// awaitLeader waits for a new leader, and returns its identity, which is its pod's name and a suffix for the process.
func awaitLeader(s *nodeFixture, before string) string {
	s.Helper()
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.ControllerNamespace, Name: "distlock-controller-manager.distlock.dev"}}
	return *fixture.Await(s, c, lease, "held by another than "+before, func(l *coordinationv1.Lease) bool {
		holder := l.Spec.HolderIdentity
		return holder != nil && *holder != "" && *holder != before
	}).Spec.HolderIdentity
}

func deployment() *appsv1.Deployment {
	return &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.ControllerNamespace, Name: "distlock-controller-manager"}}
}

// untilRolledOut waits until all replicas are new and ready.
func untilRolledOut(s *nodeFixture) {
	s.Helper()
	fixture.Await(s, c, deployment(), "rolled out", func(d *appsv1.Deployment) bool {
		n := *d.Spec.Replicas
		return d.Status.ObservedGeneration >= d.Generation && d.Status.UpdatedReplicas == n && d.Status.ReadyReplicas == n && d.Status.Replicas == n
	})
}

// expectStillHeld checks that this process has held its lock throughout.
func (s *nodeFixture) expectStillHeld(name string) {
	s.Helper()
	if log := slices.DeleteFunc(s.log(), func(e guard.Entry) bool { return e.Pod != name }); len(log) != 1 {
		s.Errorf("%s was interrupted: %s", name, text(log))
	}
	l := &v1alpha1.DistLock{}
	fixture.Must(s, c.Get(s.Context(), client.ObjectKey{Namespace: s.ns, Name: name}, l))
	if len(l.Status.Holders) != 1 || l.Status.Holders[0].FencingToken != s.awaitEntry(1, guard.Started, name).Token {
		s.Errorf("%s is held by %s", name, text(l.Status.Holders))
	}
}
