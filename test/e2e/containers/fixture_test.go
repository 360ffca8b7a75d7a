package containers

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

// waitTimeout limits every wait, and covers three ticks of a CronJob.
const waitTimeout = 5 * time.Minute

// nodeFixture is a namespace, checked by package invariants, and a working directory for its containers.
type nodeFixture struct {
	*testing.T
	ns          string
	dir         string // on the nodes
	defaultNode node   // the node for pods that name no other
	nodes       []node // the nodes that some pods may use
}

// newNodeFixture creates a fixture on the first node, which no test disrupts. It marks the test as parallel.
func newNodeFixture(t *testing.T) *nodeFixture {
	t.Helper()
	t.Parallel()
	return fixtureOn(t, testSite.Nodes()[0])
}

func fixtureOn(t *testing.T, nodes ...node) *nodeFixture {
	t.Helper()
	s := uncheckedFixture(t, nodes...)
	invariants.Enforce(t, c, s.ns)
	return s
}

// uncheckedFixture creates a fixture without invariant checks, for a test that removes the policies.
func uncheckedFixture(t *testing.T, nodes ...node) *nodeFixture {
	t.Helper()
	s := &nodeFixture{T: t, defaultNode: nodes[0], nodes: nodes}
	t.Cleanup(s.cleanUp)
	s.ns = namespace(t)
	s.dir = sharedDir + "/" + s.ns
	return s
}

// cleanUp waits for the namespace's deletion, and removes the directory. It doesn't wait for processes that ignore
// SIGTERM.
func (s *nodeFixture) cleanUp() {
	ctx := context.WithoutCancel(s.Context())
	if s.ns == "" {
		return
	}
	err := fixture.Poll(ctx, func(ctx context.Context) (bool, error) {
		err := c.Get(ctx, client.ObjectKey{Name: s.ns}, &corev1.Namespace{})
		if err == nil {
			err = s.runOnAllNodes(ctx, "kill -9 $(grep -lzx STAGE="+s.ns+" /proc/[0-9]*/environ | cut -d/ -f3) 2>/dev/null || true")
		}
		return apierrors.IsNotFound(err), client.IgnoreNotFound(err)
	})
	if err != nil {
		s.Errorf("namespace %s does not go: %v", s.ns, err)
	}
	if err := s.runOnAllNodes(ctx, "rm -rf "+s.dir); err != nil {
		s.Error(err)
	}
}

func (s *nodeFixture) runOnAllNodes(ctx context.Context, script string) error {
	for _, n := range s.nodes {
		if _, err := n.Shell(ctx, script); err != nil {
			return err
		}
	}
	return nil
}

// lock creates a lock. If several changes set the same field, the last one counts.
func (s *nodeFixture) lock(name string, change ...func(*v1alpha1.DistLockSpec)) *v1alpha1.DistLock {
	s.Helper()
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: name}}
	for _, f := range change {
		f(&l.Spec)
	}
	fixture.Must(s, c.Create(s.Context(), l))
	return l
}

// pod returns a pod that runs one command in the directory.
func (s *nodeFixture) pod(command ...string) corev1.PodSpec {
	return corev1.PodSpec{
		RestartPolicy:                 corev1.RestartPolicyNever,
		TerminationGracePeriodSeconds: new(int64(60)),
		NodeSelector:                  map[string]string{corev1.LabelHostname: s.defaultNode.Name()},
		Tolerations:                   []corev1.Toleration{{Key: secondNodeTaint.Key, Operator: corev1.TolerationOpExists}},
		Containers: []corev1.Container{{
			Name: "work", Image: imageWork, Command: command,
			Env:          []corev1.EnvVar{{Name: "STAGE", Value: s.ns}},
			VolumeMounts: []corev1.VolumeMount{{Name: "guard", MountPath: "/guard"}},
			// This copies the end of the output into the pod's status.
			TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		}},
		Volumes: []corev1.Volume{{Name: "guard", VolumeSource: corev1.VolumeSource{
			HostPath: &corev1.HostPathVolumeSource{Path: s.dir, Type: new(corev1.HostPathDirectoryOrCreate)},
		}}},
	}
}

// job creates a Job that requests a lock. The flags are passed to its workload.
func (s *nodeFixture) job(name, lock string, flags []string, change ...func(*batchv1.JobSpec)) *batchv1.Job {
	s.Helper()
	j := fixture.Job(s.ns, name, lock)
	j.Spec.Template.Spec = s.pod(append([]string{"/work", "guard"}, flags...)...)
	for _, f := range change {
		f(&j.Spec)
	}
	fixture.Must(s, c.Create(s.Context(), j))
	return j
}

// holder creates a pod that acquires a lock with the Go client, as the service account holder.
func (s *nodeFixture) holder(name, lock string, flags []string, change ...func(*corev1.PodSpec)) *corev1.Pod {
	s.Helper()
	p := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: name},
		Spec:       s.pod(slices.Concat([]string{"/work", "hold"}, flags, []string{lock})...),
	}
	p.Spec.ServiceAccountName = "holder"
	for _, f := range change {
		f(&p.Spec)
	}
	fixture.Must(s, c.Create(s.Context(), p))
	return p
}

// account creates the service account holder, which may acquire every lock in this namespace.
func (s *nodeFixture) account() {
	s.Helper()
	fixture.Must(s, c.Create(s.Context(), &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: "holder"}}))
	fixture.Must(s, c.Create(s.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: "holder"},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "distlock-holder-role"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: s.ns, Name: "holder"}},
	}))
}

// revoke revokes a lock's only hold, as an administrator would.
func (s *nodeFixture) revoke(lock string) {
	s.Helper()
	l := &v1alpha1.DistLock{}
	fixture.Must(s, c.Get(s.Context(), client.ObjectKey{Namespace: s.ns, Name: lock}, l))
	l.Status.Holders[0].RevokeTime = new(metav1.NowMicro())
	fixture.Must(s, c.Status().Update(s.Context(), l))
}

// untilWaiting waits until a lock has n waiters.
func (s *nodeFixture) untilWaiting(lock string, n int32) {
	s.Helper()
	fixture.Await(s, c, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: lock}},
		fmt.Sprintf("waited for by %d", n), func(l *v1alpha1.DistLock) bool { return l.Status.Waiting == n })
}

// terminationReason waits for the reason that the kubelet gives for a pod's killed container. Call it before a
// restarted container has finished, because an older kubelet then forgets the reason.
func (s *nodeFixture) terminationReason(pod string) string {
	s.Helper()
	var terminated *corev1.ContainerStateTerminated
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: pod}}
	fixture.Await(s, c, p, "reported as killed", func(p *corev1.Pod) bool {
		for _, status := range p.Status.ContainerStatuses {
			terminated = cmp.Or(status.LastTerminationState.Terminated, status.State.Terminated)
		}
		return terminated != nil
	})
	return terminated.Reason
}

func text(v any) string {
	out, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return err.Error()
	}
	return string(out)
}

// formatDuration formats a duration for the test log.
func formatDuration(d time.Duration) string { return d.Round(10 * time.Millisecond).String() }
