package diagnosis

// An orphan is a hold or a stored waiter whose Job or claim was deleted, and that only the controller has yet to remove.
// Every deletion leaves an orphan for a moment, and no object records since when. So a reader must see that state last
// before it blames the controller. It then adds the orphan to Snapshot.Overdue.

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// ReleaseTime is how long the controller can take to remove an orphan once that is safe.
const ReleaseTime = 5 * time.Second

// Orphan identifies an orphan.
type Orphan struct {
	Lock types.NamespacedName
	// UID is that of the deleted Job or claim.
	UID types.UID
	// Grace is how long the controller may keep it on purpose, because its Job might still get a pod.
	Grace time.Duration
}

func orphanOfHold(lock types.NamespacedName, h v1alpha1.Hold) Orphan {
	o := Orphan{Lock: lock, UID: h.Ref.UID}
	if protocol.IsJob(h.Ref) {
		o.Grace = protocol.PodCreationGrace
	}
	return o
}

// Namespaces are the namespaces in which a snapshot has all relevant objects of a kind. The empty name stands for all.
type Namespaces []string

// Has reports whether the objects of a namespace were read.
func (read Namespaces) Has(namespace string) bool {
	return slices.Contains(read, metav1.NamespaceAll) || slices.Contains(read, namespace)
}

// IsBoundToClaim reports whether a hold ends with its LockClaim.
func IsBoundToClaim(h v1alpha1.Hold) bool {
	return protocol.DecodeRef(h.Ref).Kind == protocol.KindClaim && h.LeaseDurationSeconds == nil
}

// Orphans returns the orphans of some locks, as far as the snapshot proves that their objects are gone. It leaves out hub
// locks, where the controller also waits for the hub.
func (s *Snapshot) Orphans(locks ...*v1alpha1.DistLock) sets.Set[Orphan] {
	isGone := s.absenceTest()
	orphans := sets.New[Orphan]()
	for _, l := range locks {
		if l.Spec.Hub != nil {
			continue
		}
		key := types.NamespacedName{Namespace: l.Namespace, Name: l.Name}
		for _, h := range l.Status.Holders {
			if h.LeaseDurationSeconds == nil && isGone(h.Ref, l.Namespace) {
				orphans.Insert(orphanOfHold(key, h))
			}
		}
		for _, w := range l.Status.Queue {
			if isGone(w.Ref, l.Namespace) {
				orphans.Insert(Orphan{Lock: key, UID: w.Ref.UID})
			}
		}
	}
	return orphans
}

// absenceTest returns a function that reports whether a reference in a lock is known to be to a deleted claim, or to a deleted
// Job that has no pod left.
func (s *Snapshot) absenceTest() func(ref *v1alpha1.ObjectRef, lockNamespace string) bool {
	existing := sets.New[types.UID]()
	for _, c := range s.Claims {
		existing.Insert(c.UID)
	}
	for _, j := range s.Jobs {
		existing.Insert(j.UID)
	}
	for _, p := range s.Pods {
		if !workload.IsTerminal(p) {
			existing.Insert(types.UID(p.Labels[batchv1.ControllerUidLabel]))
		}
	}
	return func(ref *v1alpha1.ObjectRef, lockNamespace string) bool {
		namespace := protocol.NamespaceOf(ref, lockNamespace)
		switch protocol.DecodeRef(ref).Kind {
		case protocol.KindJob:
			return s.HasJobsOf.Has(namespace) && s.HasPodsOf.Has(namespace) && !existing.Has(ref.UID)
		case protocol.KindClaim:
			return s.HasClaimsOf.Has(namespace) && !existing.Has(ref.UID)
		default:
			return false
		}
	}
}

// IsOrphaned reports whether a hold is an orphan that the controller should have removed.
func (u *Usage) IsOrphaned(h v1alpha1.Hold) bool {
	return h.Ref != nil && u.overdue.Has(orphanOfHold(u.Key, h))
}

// AwaitsLatePods reports whether the Job of a hold is gone, but the controller may still be keeping that hold on purpose.
func (u *Usage) AwaitsLatePods(h v1alpha1.Hold) bool {
	return protocol.IsJob(h.Ref) && u.orphaned.Has(orphanOfHold(u.Key, h)) && !u.IsOrphaned(h)
}

// LatePodsText describes a hold whose Job was deleted at an unknown time, and has no pod.
const LatePodsText = "the Job was deleted, but a pod might still be created for up to a minute"

// isOrphanedWaiter is IsOrphaned for a stored waiter.
func (u *Usage) isOrphanedWaiter(w v1alpha1.Waiter) bool {
	return w.Ref != nil && u.overdue.Has(Orphan{Lock: u.Key, UID: w.Ref.UID})
}

// GoneText says what an orphan has lost, such as "claim is gone".
func GoneText(ref *v1alpha1.ObjectRef) string {
	if protocol.IsJob(ref) {
		return "Job is gone"
	}
	return "claim is gone"
}

// OrphanText describes an orphan that the controller should have removed.
func OrphanText(ref *v1alpha1.ObjectRef) string {
	return "its " + GoneText(ref) + ", and the controller has not responded"
}
