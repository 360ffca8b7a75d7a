package simulation

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A leased hold ends with its pod, but only when the kubelet has reported all containers as stopped. A claim without a
// lease outlasts its pod.
func TestHolderPod_EndsHold(t *testing.T) {
	t.Parallel()
	running := []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	stopped := corev1.PodStatus{ContainerStatuses: exitedWith(1)}
	hour := new(int32(3600))
	for name, c := range map[string]struct {
		lease           *int32
		status          corev1.PodStatus
		inSession, ends bool
	}{
		"stopped":               {lease: hour, status: stopped, ends: true},
		"stopped, in a session": {lease: hour, status: stopped, inSession: true, ends: true},
		"no container status":   {lease: hour},
		"running container":     {lease: hour, status: corev1.PodStatus{ContainerStatuses: running}},
		"running sidecar":       {lease: hour, status: corev1.PodStatus{ContainerStatuses: exitedWith(1), InitContainerStatuses: running}},
		"no lease":              {status: stopped},
	} {
		t.Run(name, func(t *testing.T) {
			withOneReplica(t, func(w *world) {
				w.withLocks(spec{}, "a", "session")
				app := must(w.local.create("user", &corev1.Pod{
					ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: "app"},
					Spec:       corev1.PodSpec{Containers: make([]corev1.Container, 1)},
				})).(*corev1.Pod)
				owner := metav1.OwnerReference{APIVersion: "v1", Kind: "Pod", Name: app.Name, UID: app.UID}
				holder := &v1alpha1.LockClaim{
					ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: "holder", OwnerReferences: []metav1.OwnerReference{owner}},
					Spec:       v1alpha1.LockClaimSpec{LockName: "a", LeaseDurationSeconds: c.lease},
				}
				if c.inSession {
					holder.Spec.LockName = "session"
				}
				must(w.local.create("user", holder))
				w.runFor(time.Second)
				if c.inSession {
					w.local.editStatus("a", func(s protocol.State) protocol.State {
						s.Status.FencingToken = 1
						s.Status.Holders = []v1alpha1.Hold{{
							Owner: "app", Mode: v1alpha1.Exclusive, FencingToken: 1, LeaseDurationSeconds: c.lease, Ref: new(protocol.SessionRef(w.local.lock("session"))),
						}}
						return s
					})
				}
				waiter := w.local.queue(request{kind: claim, locks: "a"})
				w.staysWaiting(time.Second, waiter)
				app = clone(app)
				app.Status = c.status
				app.Status.Phase = corev1.PodFailed
				must(w.local.update("kubelet", app, true))
				if started := w.runUntil(5*time.Second, waiter.started); started != c.ends {
					w.failf("the waiter has started: %t, want %t", started, c.ends)
				}
			})
		})
	}
}
