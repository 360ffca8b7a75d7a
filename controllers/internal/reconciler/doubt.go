package reconciler

// This file lets a replica learn from the API server that a cached Job or claim is outdated, although its watch shows no
// change. Package tracker defines contradictions and doubts.

import (
	"context"
	"reflect"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// noteStaleWrite records that a write has found a Job or claim changed or gone, and returns ErrStale with that cause.
func noteStaleWrite(seen *tracker.Tracker, written client.Object, cause error) error {
	if notfound.IsObject(cause) {
		seen.Doubt(written.GetUID(), objects.VersionOf(written))
	} else {
		seen.Contradict(written.GetUID(), objects.VersionOf(written))
	}
	return staleError{cause}
}

// noteEndedRequest records that a request appears to have ended. That contradicts the cache if it still shows the
// request.
func (s *ReplicaState) noteEndedRequest(lock types.NamespacedName, request types.UID) {
	if entry, _ := s.Index.Find(lock, request); entry.IsActive() {
		s.Tracker.Contradict(request, entry.Version)
	}
}

// noteMissingHubClaim records that a waiter has no claim at the hub. That is normal once. If it recurs, the other replica
// may be deleting the claim of a request that has ended.
func noteMissingHubClaim(seen *tracker.Tracker, d *decision, request types.UID) {
	if job := d.Jobs[request]; job != nil {
		seen.Contradict(request, objects.VersionOf(job))
	} else if claim := d.Claims[request]; claim != nil {
		seen.Contradict(request, objects.VersionOf(claim))
	}
}

// longestStall is the time after which every watch has been reopened. It has then delivered the events that it was holding
// up, unless the API server no longer has them.
const longestStall = 11 * time.Minute

// awaitedWork returns the run-once work that a holder's deleted Job or claim may have finished before its deletion, or "".
// Only the watch can show that, so the hold must wait while the cache has the object (rule: once).
//
// The watch records a success before it removes the object. So call this first, and read the recorded success afterwards.
func (in *reader) awaitedWork(ctx context.Context, ref *v1alpha1.ObjectRef, spec v1alpha1.DistLockSpec) string {
	if in.tracker.SucceededWork(ref.UID) != "" {
		return ""
	}
	requester, cached := objects.NewRequester(protocol.DecodeRef(ref).Kind)
	key := types.NamespacedName{Namespace: protocol.NamespaceOf(ref, in.key.Namespace), Name: ref.Name}
	err := in.cache.Get(ctx, key, cached, client.DisableReadYourWritesConsistency) // in.get could read it live
	if err != nil || cached.GetUID() != ref.UID {
		return ""
	}
	work := requester.Request(spec).Once
	if work == "" || !slices.Contains(requester.Locks(), in.key) {
		return ""
	}
	in.tracker.MarkEnded(ref.UID)
	left := longestStall - in.tracker.SinceEnded(ref.UID)
	if left <= 0 {
		return ""
	}
	in.recheckAfter(left)
	return work
}

// replaceIfDoubted replaces a cached object with its live version if it is doubted, and reports whether it exists.
//
// A deletion is remembered, because the cache may keep the object for good. The reference must match the cached object.
// Otherwise a hand-written one with another name could make any UID count as deleted.
func (in *reader) replaceIfDoubted(ctx context.Context, ref *v1alpha1.ObjectRef, cached client.Object) (bool, error) {
	version := objects.VersionOf(cached)
	if !in.tracker.IsDoubted(ref.UID, version) {
		return true, nil
	}
	reflect.ValueOf(cached).Elem().SetZero() // decoding merges maps
	found, err := findLive(ctx, in.live, in.key.Namespace, ref, cached)
	switch {
	case err != nil:
		return false, err
	case !found:
		in.tracker.RecordDeletion(ref.UID)
		return false, nil
	case objects.VersionOf(cached) == version:
		in.tracker.Trust(ref.UID)
	default:
		in.recheckAfter(PollInterval) // the watch may not report the next change either
		_, isClaim := cached.(*v1alpha1.LockClaim)
		in.claimsAreBehind = in.claimsAreBehind || isClaim
	}
	objects.Trim(cached) // a snapshot can hold hundreds
	return true, nil
}
