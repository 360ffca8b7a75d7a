package reconciler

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
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// maxRevisionReads limits how many waiting pods one reconcile reads. The next continues after revisionReadPause.
const (
	maxRevisionReads  = 256
	revisionReadPause = 100 * time.Millisecond
)

// maxDisputes is how often a replica removes passed-over waiters from the stored queue between two grants. A replica that
// has missed the failure keeps restoring them, so this replica then forgets all of the lock's failed revisions. One
// more pod of each can get a turn.
const maxDisputes = 20

// loadYields finds the failed starts that yield the lock, and the waiters that are passed over with them. It reads
// nothing unless a start with --yield-on-failure has failed.
func (l *loader) loadYields(ctx context.Context) {
	holders := l.failedHolders()
	for _, h := range holders {
		l.revisions.markFailed(l.Key, h.Revision)
	}
	failed, known := l.revisions.recall(l.Key)
	if len(failed) == 0 {
		return
	}
	waiters, complete := l.readWaitingRevisions(ctx, failed, known)
	l.revisions.rememberWaiters(l.Key, waiters)
	l.yields = protocol.PlanYields(failed, holders, waiters)
	if l.State.StaysFull(l.Observed.Holds) {
		l.yields.PassedOver = nil // a replica that has missed the failure would keep restoring them to the stored queue
	}
	if l.yields.PassesOverAny(l.State.Status.Queue) && l.revisions.recordDispute(l.Lock) > maxDisputes {
		l.revisions.forgetLock(l.Key)
		l.yields.PassedOver = nil
	}
	if complete {
		l.revisions.forget(l.Key, l.yields.Obsolete...)
	}
}

// failedHolders returns the holders that have failed to start and may yield.
func (l *loader) failedHolders() (holders []protocol.RevisionClaim) {
	for uid, c := range queue.ByUID(l.Claims) {
		_, holds := l.State.Hold(protocol.ClaimOwner(uid))
		pod := l.podState(l.Key, startupKey(c))
		if holds && pod.mayYield {
			holders = append(holders, protocol.RevisionClaim{UID: uid, Revision: pod.revision})
		}
	}
	return holders
}

// readWaitingRevisions returns the waiting claims in the namespaces of the failed revisions, in queue order. It reads
// the pods of those that are not known. If it leaves any for later, it reports false and schedules a reconcile.
func (l *loader) readWaitingRevisions(ctx context.Context, failed protocol.FailedRevisions, known map[types.UID]protocol.Revision) ([]protocol.RevisionClaim, bool) {
	namespaces := sets.New[string]()
	for workload := range failed {
		namespaces.Insert(workload.Namespace)
	}
	var waiters []protocol.RevisionClaim
	reads := 0
	for _, e := range slices.Concat(l.index.WaitingAfter(l.Key, queue.Entry{}, math.MaxInt32), l.index.MultiLockWaiters(l.Key, math.MaxInt32)) {
		if !l.mayBeWaitingPod(e) || !namespaces.Has(cmp.Or(e.Namespace, l.Key.Namespace)) {
			continue
		}
		revision, isKnown := known[e.UID]
		if !isKnown {
			if reads == maxRevisionReads {
				l.recheckAfter(revisionReadPause)
				return waiters, false
			}
			reads++
			var err error
			if revision, err = l.readRevision(ctx, e); err != nil { // the lock's other work must continue
				log.FromContext(ctx).Error(err, "Cannot read the pod of a waiting LockClaim", "claim", e.Name)
				l.recheckAfter(PollInterval)
				return waiters, false
			}
		}
		waiters = append(waiters, protocol.RevisionClaim{UID: e.UID, Revision: revision, MultiLock: e.Locks != ""})
	}
	return waiters, true
}

// mayBeWaitingPod reports whether an entry can be the claim of an init container that is waiting for this lock.
func (l *loader) mayBeWaitingPod(e queue.Entry) bool {
	_, holds := l.State.Hold(protocol.ClaimOwner(e.UID))
	return e.Kind == queue.Claim && !e.Leased && !e.Interrupted && !holds && l.allowsNamespace(e.Namespace)
}

// readRevision returns the revision of a claim's pod. It returns the zero value if the claim has no pod that can start.
func (l *loader) readRevision(ctx context.Context, e queue.Entry) (protocol.Revision, error) {
	claim := &v1alpha1.LockClaim{}
	found, err := l.find(ctx, e.Ref(), claim)
	startup, isStartup := protocol.StartupOf(claim)
	if !found || !isStartup {
		return protocol.Revision{}, err
	}
	var pods corev1.PodList // the controller may list pods, but not get them
	err = l.live.List(ctx, &pods, client.InNamespace(claim.Namespace), client.MatchingFields{metav1.ObjectNameField: startup.Pod})
	for i := range pods.Items {
		pod := &pods.Items[i]
		if pod.UID == startup.UID && pod.DeletionTimestamp == nil && !objects.IsTerminal(pod) {
			return objects.RevisionOf(pod), nil
		}
	}
	return protocol.Revision{}, err
}
