package diagnosis

import (
	"cmp"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// IsStartup reports whether a hold belongs to a startup claim that was read.
func (u *Usage) IsStartup(h v1alpha1.Hold) bool {
	if h.Ref == nil {
		return false
	}
	_, isStartup := lockclaim.StartupOf(u.claims[h.Ref.UID])
	return isStartup
}

// awaitingReady diagnoses the hold of a startup claim whose pod was read.
func (h Holder) awaitingReady() Blocker {
	pod := &h.Pods[0]
	ready := workload.ReadyCondition(pod)
	startup, _ := lockclaim.StartupOf(h.Claim)
	b := Blocker{Reason: ForHolder, Lasts: h.Held, Remedy: remedy.CheckStartingPod.Text(pod.Namespace, pod.Name)}
	switch {
	case pod.DeletionTimestamp != nil:
		b.Detail = fmt.Sprintf("its pod %s was deleted and has not terminated", pod.Name)
		b.Remedy = remedy.CheckTerminatingPod.Text(pod.Namespace, pod.Name)
	case workload.StartupPodOf(pod, startup.Run).ReadyTooEarly:
		b.Detail = fmt.Sprintf("its pod %s has no readiness probe, so it keeps the lock until it stops or its end time has passed", pod.Name)
		b.Remedy = remedy.AddReadinessProbe.Text()
	case ready.Status == corev1.ConditionTrue:
		b.Detail = fmt.Sprintf("its pod %s is Ready, but its init container has not reported this hold, or the controller has yet to release it", pod.Name)
	case workload.PodProblem(pod) != "":
		b.Reason = ForStart
		b.Remedy = remedy.DeleteFailedPod.Text(pod.Namespace, pod.Name)
		b.Detail = fmt.Sprintf("its pod %s is not Ready: %s", pod.Name, workload.PodProblem(pod))
	default:
		b.Detail = fmt.Sprintf("its pod %s is not Ready: %.300s", pod.Name, cmp.Or(ready.Message, "its kubelet reports no reason"))
	}
	return b
}

// WithWaitingPods adds the pods that wait to the blocker of a startup hold. DistLock can't see whether the holder
// depends on one of them.
func (u *Usage) WithWaitingPods(b Blocker) Blocker {
	if b.Detail == "" || b.Reason == ForStart || b.Lasts < Grace || !u.IsStartup(b.Hold) {
		return b
	}
	var waiting []string
	for _, c := range u.Claims {
		if startup, isStartup := lockclaim.StartupOf(c); isStartup && lockclaim.IsWaiting(c) {
			waiting = append(waiting, startup.Pod)
		}
	}
	if len(waiting) > 0 {
		b.Detail += "; if it depends on a waiting pod (" + Summarize(waiting) + "), only the end time frees the lock"
	}
	return b
}
