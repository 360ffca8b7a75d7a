package integration_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A leased hold ends early when the kubelet reports that its pod has terminated.
func TestLease_EndsWhenPodTerminates(t *testing.T) {
	t.Parallel()
	claimFor := func(t *testing.T, ns, lock string, pod *corev1.Pod) {
		fixture.Must(t, admin.Create(t.Context(), &v1alpha1.LockClaim{
			ObjectMeta: metav1.ObjectMeta{
				Namespace: ns, Name: "of-the-pod",
				OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID}},
			},
			Spec: v1alpha1.LockClaimSpec{LockName: lock, LeaseDurationSeconds: new(int32(3600))},
		}))
	}
	for name, hold := range map[string]func(t *testing.T, ns string, pod *corev1.Pod){
		"taken by the pod": func(t *testing.T, ns string, pod *corev1.Pod) {
			h := &holder{ns: ns, lock: "nightly"}
			ref := &v1alpha1.ObjectRef{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID}
			fixture.Must(t, h.write(t.Context(), func(s protocol.State) (protocol.State, error) {
				return s.Grant(protocol.NewWaiter(s.Spec, "pod/"+pod.Name, nil, nil, new(int32(3600)), ref), time.Now())
			}))
		},
		"granted to its claim": func(t *testing.T, ns string, pod *corev1.Pod) { claimFor(t, ns, "nightly", pod) },
		"in its session": func(t *testing.T, ns string, pod *corev1.Pod) {
			lockIn(t, ns, "session", v1alpha1.DistLockSpec{})
			claimFor(t, ns, "session", pod)
			session := untilLock(t, ns, "session", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
			h := &holder{ns: ns, lock: "nightly", lease: 3600}
			fixture.Must(t, h.acquire(t.Context()))
			fixture.Must(t, h.write(t.Context(), func(s protocol.State) (protocol.State, error) {
				return s.BindToSession(h.owner, h.token, protocol.SessionRef(session), time.Now())
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := newServedLock(t, "nightly")
			pod := runningPod(t, ns)
			hold(t, ns, pod)
			held := untilLock(t, ns, "nightly", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
			next := claimOn(t, ns, "next", "nightly", nil)
			untilClaim(t, next, v1alpha1.ReasonWaiting)

			// Pod garbage collection sets this phase on a lost node, where the pod may still be running.
			setPhase(t, pod, corev1.PodFailed)
			another := claimOn(t, ns, "another", "nightly", nil)
			untilClaim(t, another, v1alpha1.ReasonWaiting)
			if l := untilQueued(t, ns, "nightly", 2); l.Status.Holders[0].FencingToken != held.Status.FencingToken {
				t.Fatalf("holders %+v, want the one before", l.Status.Holders)
			}

			endedByKubelet(t, pod)
			untilClaim(t, next, v1alpha1.ReasonGranted)
		})
	}
}

// runningPod creates an ownerless pod on the test's node.
func runningPod(t *testing.T, ns string) *corev1.Pod {
	t.Helper()
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "program"},
		Spec: corev1.PodSpec{
			NodeName: node, AutomountServiceAccountToken: new(false),
			Containers: []corev1.Container{{Name: "main", Image: "example.com/work"}},
		},
	}
	fixture.Must(t, admin.Create(t.Context(), pod))
	setStatus(t, pod, corev1.PodRunning, corev1.ContainerState{Running: &corev1.ContainerStateRunning{}})
	return pod
}

func endedByKubelet(t *testing.T, pod *corev1.Pod) {
	t.Helper()
	setStatus(t, pod, corev1.PodFailed, corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137}})
}

func setStatus(t *testing.T, pod *corev1.Pod, phase corev1.PodPhase, state corev1.ContainerState) {
	t.Helper()
	next := pod.DeepCopy()
	next.Status.Phase = phase
	next.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", Image: "example.com/work", State: state}}
	fixture.Must(t, admin.Status().Patch(t.Context(), next, client.MergeFrom(pod)))
	*pod = *next
}
