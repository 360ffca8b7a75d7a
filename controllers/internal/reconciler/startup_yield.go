package reconciler

// A pod holds a startup lock until it is Ready, so a pod that cannot start would block the rollout that fixes it. With
// --yield-on-failure, it yields to a waiting pod of another revision, and the waiting pods of its own revision are
// passed over. protocol.PlanStartupYields decides that before each decision, and this file gathers its input. A claim
// does not name a revision, so after a start has failed, each waiting pod is read once.
//
// The failed revision is kept only in memory, because losing it costs one more failed start, and never ends a hold.
// Replicas can therefore disagree: one removes the passed-over waiters from the stored queue, and the other restores
// them. That is a dispute. To avoid most of them, no waiter is passed over while the lock is certain to stay full.

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// maxRevisionReads limits how many waiting pods one reconcile reads. The next continues after revisionReadPause.
const (
	maxRevisionReads  = 256
	revisionReadPause = 100 * time.Millisecond
)

// maxDisputes is how often a replica removes passed-over waiters from the stored queue between two grants. A replica that
// has missed the failure keeps restoring them, so this replica then forgets all of the lock's failed revisions. One
// more pod of each can then try to start.
const maxDisputes = 20

// planYields returns the failed starts that yield the lock, and the waiters that are passed over with them. It updates
// the replica's memory of failed revisions. It reads nothing unless a start with --yield-on-failure has failed.
func (r *startupReader) planYields(ctx context.Context, in *reader, lock lockSnapshot, holds holdsSnapshot) protocol.StartupYields {
	revisions := &r.pods.revisions
	in.recheckAfter(r.pods.markFailedRevisions(lock.Key))
	failed, known := revisions.recall(lock.Key)
	if len(failed) == 0 {
		return protocol.StartupYields{}
	}
	waiters, complete := r.readWaitingRevisions(ctx, in, lock, failed, known)
	revisions.rememberWaiters(lock.Key, waiters)
	yields := protocol.PlanStartupYields(failed, r.failedHolders(lock, holds.Claims), waiters)
	if lock.State.StaysFull(holds.Facts) {
		yields.PassedOver = nil // a replica that has missed the failure would keep restoring them to the stored queue
	}
	if yields.PassesOverAny(lock.State.Status.Queue) && revisions.recordDispute(lock.Lock) > maxDisputes {
		revisions.forgetLock(lock.Key)
		yields.PassedOver = nil
	}
	if complete {
		revisions.forget(lock.Key, yields.Obsolete...)
	}
	return yields
}

// failedHolders returns the holders that have failed to start and may yield.
func (r *startupReader) failedHolders(lock lockSnapshot, claims map[types.UID]*v1alpha1.LockClaim) (holders []protocol.RevisionClaim) {
	for uid, c := range queue.ByUID(claims) {
		_, holds := lock.State.Hold(protocol.ClaimOwner(uid))
		pod := r.pods.state(lock.Key, watchIDOfStartup(c))
		mayYield, _ := pod.mayYield()
		if holds && mayYield {
			holders = append(holders, protocol.RevisionClaim{UID: uid, Revision: pod.revision})
		}
	}
	return holders
}

// readWaitingRevisions returns the waiting claims in the namespaces of the failed revisions, in queue order. It reads
// the pods of those that are not known. If it leaves any for later, it reports false and schedules a reconcile.
func (r *startupReader) readWaitingRevisions(ctx context.Context, in *reader, lock lockSnapshot, failed protocol.FailedRevisions, known map[types.UID]protocol.Revision) ([]protocol.RevisionClaim, bool) {
	namespaces := sets.New[string]()
	for workload := range failed {
		namespaces.Insert(workload.Namespace)
	}
	var waiters []protocol.RevisionClaim
	reads := 0
	for _, e := range slices.Concat(r.index.WaitingAfter(lock.Key, queue.Entry{}, math.MaxInt32), r.index.MultiLockWaiters(lock.Key, math.MaxInt32)) {
		if !mayBeWaitingPod(lock, e) || !namespaces.Has(cmp.Or(e.Namespace, lock.Key.Namespace)) {
			continue
		}
		revision, isKnown := known[e.UID]
		if !isKnown {
			if reads == maxRevisionReads {
				in.recheckAfter(revisionReadPause)
				return waiters, false
			}
			reads++
			var err error
			if revision, err = readRevision(ctx, in, e); err != nil { // the lock's other work must continue
				log.FromContext(ctx).Error(err, "Cannot read the pod of a waiting LockClaim", "claim", e.Name)
				in.recheckAfter(PollInterval)
				return waiters, false
			}
		}
		waiters = append(waiters, protocol.RevisionClaim{UID: e.UID, Revision: revision, MultiLock: e.Locks != ""})
	}
	return waiters, true
}

// mayBeWaitingPod reports whether an entry can be the claim of an init container that is waiting for this lock.
func mayBeWaitingPod(lock lockSnapshot, e queue.Entry) bool {
	_, holds := lock.State.Hold(protocol.ClaimOwner(e.UID))
	isBoundClaim := e.Kind == protocol.KindClaim && !e.Leased
	waits := !e.Interrupted && !holds
	return isBoundClaim && waits && lock.allowsNamespace(e.Namespace)
}

// readRevision returns the revision of a claim's pod. It returns the zero value if the claim has no pod that can start.
func readRevision(ctx context.Context, in *reader, e queue.Entry) (protocol.Revision, error) {
	claim := &v1alpha1.LockClaim{}
	found, err := in.find(ctx, e.Ref(), claim)
	startup, isStartup := lockclaim.StartupOf(claim)
	if !found || !isStartup {
		return protocol.Revision{}, err
	}
	var pods corev1.PodList // the controller may list pods, but not get them
	err = in.live.List(ctx, &pods, client.InNamespace(claim.Namespace), client.MatchingFields{metav1.ObjectNameField: startup.Pod})
	for i := range pods.Items {
		pod := &pods.Items[i]
		if pod.UID == startup.UID && pod.DeletionTimestamp == nil && !workload.IsTerminal(pod) {
			return workload.RevisionOf(pod), nil
		}
	}
	return protocol.Revision{}, err
}
