package reconciler

// A startup claim is created by a pod's init container, and holds its lock until the pod is Ready. The init container
// has exited by then, so the controller watches the pod, and deletes the claim. A claim is interrupted if its init
// container has exited on a signal without the lock.
//
// Each replica watches the pods of the holders and of the next waiter. It watches the rest of the stored queue only
// while it has fewer than optionalWatchLimit pod watches.

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// endedStartup is a startup claim to delete unless it has changed.
type endedStartup struct {
	*v1alpha1.LockClaim
	why      protocol.StartupEnd
	unprobed string // see workload.UnprobedApplication
}

// watchIDOfStartup identifies the watch on the pod of a startup claim. Each run of the init container gets a new one.
func watchIDOfStartup(c *v1alpha1.LockClaim) podWatchID {
	return podWatchID{owner: protocol.ClaimOwner(c.UID), startup: c.Annotations[v1alpha1.UntilReadyAnnotation]}
}

// startupReader has the stages that judge startup claims by their pods.
type startupReader struct {
	index *queue.Index
	pods  *HolderPodWatcher
}

// findEnded returns the startup claims whose pods no longer need them, and those that yield.
func (r *startupReader) findEnded(in *reader, claims map[types.UID]*v1alpha1.LockClaim, yielding map[types.UID]bool) (ended []endedStartup) {
	for _, c := range queue.ByUID(claims) {
		pod := r.pods.state(in.key, watchIDOfStartup(c))
		why, left := protocol.EndOfStartup(c, pod.StartupPod)
		in.recheckAfter(left)
		if why == "" && yielding[c.UID] {
			why = protocol.StartFailed
		}
		if why != "" {
			ended = append(ended, endedStartup{c, why, pod.unprobed})
		}
	}
	return ended
}

// StartupEnd returns why the pod of a startup claim no longer needs a lock, or "" if it does or is not watched. It explains a claim
// that any replica has deleted, so it awaits neither a grace period nor a waiter to yield to.
func (p *HolderPodWatcher) StartupEnd(lock types.NamespacedName, c *v1alpha1.LockClaim) protocol.StartupEnd {
	pod := p.state(lock, watchIDOfStartup(c))
	why, _ := protocol.EndOfStartup(c, pod.StartupPod)
	mayYield, _ := pod.mayYield()
	switch {
	case why != "":
		return why
	case pod.Gone:
		return protocol.PodDeleted
	case mayYield:
		return protocol.StartFailed
	}
	return ""
}

// startupPods returns the pods of the startup claims that hold the lock or are in the stored queue, and of a limited
// number of interrupted ones. So the number of watches does not grow with the queue. Only the holders, the next
// waiter and one interrupted claim are essential: each of the others becomes one of those eventually.
func (d *decision) startupPods() map[podWatchID]*watchedPod {
	pods := map[podWatchID]*watchedPod{}
	stored := protocol.RefsIn(d.Stored.Status)
	status := d.Stored.Status
	interrupted := 0
	for _, c := range queue.ByUID(d.Claims) {
		startup, isStartup := lockclaim.StartupOf(c)
		if !isStartup {
			continue
		}
		isStored := slices.ContainsFunc(stored, func(ref *v1alpha1.ObjectRef) bool { return ref.UID == c.UID })
		isInterrupted := objects.EntryOfClaim(c).Interrupted
		if isInterrupted {
			interrupted++
		}
		if !isStored && (!isInterrupted || interrupted > v1alpha1.MaxQueue) {
			continue
		}
		owner := protocol.ClaimOwner(c.UID)
		_, holds := protocol.State{Status: status}.Hold(owner)
		isNext := len(status.Queue) > 0 && status.Queue[0].Owner == owner
		isFirstInterrupted := isInterrupted && interrupted == 1
		pods[watchIDOfStartup(c)] = &watchedPod{
			key: types.NamespacedName{Namespace: c.Namespace, Name: startup.Pod}, uid: startup.UID, run: startup.Run,
			yieldsOnFailure: lockclaim.YieldsOnFailure(c), optional: !holds && !isNext && !isFirstInterrupted,
		}
	}
	return pods
}

// endStartup deletes a startup claim, and warns if its hold covered nothing but the init containers.
func (w *claimWriter) endStartup(ctx context.Context, d *decision, c endedStartup) error {
	if err := w.deleteIfUnchanged(ctx, c.LockClaim, "has ended"); err != nil || c.why != protocol.PodReady || c.unprobed == "" {
		return err
	}
	w.warnOfMissingProbe(d, c.LockClaim, c.unprobed, "released DistLock "+c.Spec.LockName+" without waiting for that container to be ready")
	return nil
}

// findUnprobed returns the application container of each startup claim that outlasts its pod's readiness, by the claim's UID.
func (r *startupReader) findUnprobed(in *reader, claims map[types.UID]*v1alpha1.LockClaim) (unprobed map[types.UID]string) {
	unprobed = map[types.UID]string{}
	for uid, c := range claims {
		if pod := r.pods.state(in.key, watchIDOfStartup(c)); pod.ReadyTooEarly {
			unprobed[uid] = pod.unprobed
		}
	}
	return unprobed
}

// reportUnprobed warns once about each pod that keeps the lock although it is Ready.
func (w *claimWriter) reportUnprobed(d *decision) {
	for uid, c := range queue.ByUID(d.Claims) {
		if container := d.UnprobedStartups[uid]; container != "" && w.replica.Reported.MarkIfNew(uid, events.NoReadinessProbe) {
			w.warnOfMissingProbe(d, c, container, "keeps DistLock "+c.Spec.LockName+" until it stops or --for has elapsed")
		}
	}
}

// warnOfMissingProbe records an event on the pod of a startup claim, and on its lock. effect is what the pod therefore does.
func (w *claimWriter) warnOfMissingProbe(d *decision, c *v1alpha1.LockClaim, container, effect string) {
	startup, _ := lockclaim.StartupOf(c)
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: c.Namespace, Name: startup.Pod, UID: startup.UID}}
	note := fmt.Sprintf("Pod %s has no readiness probe for container %s, so it %s. %s", pod.Name, container, effect, remedy.AddReadinessProbe.Text())
	w.cluster.Events.Eventf(pod, nil, corev1.EventTypeWarning, events.NoReadinessProbe, "Release", "%s", note)
	if c.Namespace == d.Key.Namespace { // other namespaces' pods are not disclosed
		w.cluster.Events.Eventf(d.Stored, pod, corev1.EventTypeWarning, events.NoReadinessProbe, "Release", "%s", note)
	}
}
