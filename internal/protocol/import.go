package protocol

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A lock that is restored, or moved to another cluster, must keep two things: its tokens must go on increasing, and its
// run-once work must stay done. This file decides both for an import, which applies an exported lock to the lock with
// the same name in a destination. The old cluster may have issued more tokens after the export, so the exported token is
// only a lower bound. The current time is an upper bound, because it increases faster than a lock issues tokens.

// TimeToken returns the Unix time as a token. greatest is the greatest known token or resourceVersion, and selects
// milliseconds, microseconds or nanoseconds. The coarsest sufficient unit is used, because older versions can't exceed
// MaxTokenBefore.
func TimeToken(now time.Time, greatest int64) int64 {
	switch {
	case greatest > MaxTokenBefore:
		return now.UnixNano()
	case greatest >= now.UnixMilli():
		return now.UnixMicro()
	}
	return now.UnixMilli()
}

// TokenToImport returns the token that the destination of an exported lock must at least have, given a TimeToken. The
// token of a lock with a hub is not raised, because a member grants nothing while its token exceeds the hub's.
func TokenToImport(exported *v1alpha1.DistLock, timeToken int64) int64 {
	if exported.Spec.Hub != nil {
		return exported.Status.FencingToken
	}
	return max(timeToken, exported.Status.FencingToken, exported.Spec.MinFencingToken)
}

// MergeRecords adds the run-once records of an exported lock. They count as older than the lock's own, unless they are
// known to be newer. It returns the records of either lock that do not fit. A lock that records no work yet stores as many
// as any lock can.
func (s State) MergeRecords(exported *v1alpha1.DistLock) (next State, dropped []string) {
	next = s.clone()
	if !RecordsWork(s.Spec) {
		next.Spec.Remember = maxDone
	}
	for _, work := range s.newerRecords(exported) {
		next = next.Forget(work).Remember(work)
	}
	next.Status.Done = slices.Concat(next.olderRecordsThatFit(exported.Status.Done), next.Status.Done)
	for _, work := range slices.Concat(exported.Status.Done, s.Status.Done) {
		if !next.HasDone(work) && !slices.Contains(dropped, work) {
			dropped = append(dropped, work)
		}
	}
	if slices.Equal(next.Status.Done, s.Status.Done) {
		return s, dropped
	}
	next.Spec = s.Spec
	next.Status.Rules = v1alpha1.StatusRules // the schema expects it with every record, also before spec.remember is set
	return next, dropped
}

// newerRecords returns the exported records that must outlast the lock's own, oldest first. In a move back from a hub,
// that is all of them, because the hub has the recent work of every cluster. Otherwise it is those that follow the lock's
// newest record of their kind, as after the import of an earlier export.
func (s State) newerRecords(exported *v1alpha1.DistLock) (newer []string) {
	imported := exported.Status.Done
	if s.Spec.Hub != nil && exported.Spec.Hub == nil {
		return imported
	}
	newest := map[bool]string{}
	for _, work := range s.Status.Done {
		newest[isScheduledWork(work)] = work
	}
	for i, work := range imported {
		if !s.HasDone(work) && slices.Contains(imported[:i], newest[isScheduledWork(work)]) {
			newer = append(newer, work)
		}
	}
	return newer
}

// olderRecordsThatFit returns the records that the lock lacks, and has room for before its own.
func (s State) olderRecordsThatFit(imported []string) (fitting []string) {
	replay := State{Spec: s.Spec}
	missing := slices.DeleteFunc(slices.Clone(imported), s.HasDone)
	for _, work := range slices.Concat(missing, s.Status.Done) {
		replay = replay.Remember(work)
	}
	return slices.DeleteFunc(replay.Status.Done, s.HasDone)
}

// KeyToImport returns the lock to create for an exported key, or nil if its parent's token is all that it needs. formerParent
// is the parent at the export, and parent is the one in the destination.
func KeyToImport(exported, formerParent, parent *v1alpha1.DistLock) *v1alpha1.DistLock {
	hasOwnSpec := !equality.Semantic.DeepEqual(inheritedPart(exported.Spec), inheritedPart(formerParent.Spec))
	hasOwnAlert := exported.Annotations[v1alpha1.AlertAfterAnnotation] != ""
	if !hasOwnSpec && !hasOwnAlert && len(exported.Status.Done) == 0 {
		return nil
	}
	template := parent.DeepCopy()
	template.Spec.PerKey = true // a key can outlast that setting
	fresh := LockForKey(template, exported.Name)
	if fresh == nil {
		return nil
	}
	key := exported.DeepCopy()
	key.OwnerReferences = fresh.OwnerReferences
	key.Spec.MinFencingToken = max(key.Spec.MinFencingToken, fresh.Spec.MinFencingToken)
	if !hasOwnSpec {
		key.Spec = fresh.Spec
		delete(key.Annotations, v1alpha1.InheritedHubAnnotation)
		for name, value := range fresh.Annotations {
			metav1.SetMetaDataAnnotation(&key.ObjectMeta, name, value)
		}
	}
	if following := FollowParent(key, parent); following != nil {
		key = following
	}
	if key.Spec.Hub != nil && !equality.Semantic.DeepEqual(key.Spec.Hub, parent.Spec.Hub) {
		// The controller would take the hub of a new key for an inherited one, and replace it with the parent's.
		key.OwnerReferences = nil
	}
	return key
}

// inheritedPart returns a spec without the fields in which every key can differ from its parent.
func inheritedPart(spec v1alpha1.DistLockSpec) v1alpha1.DistLockSpec {
	spec.PerKey = false
	spec.MinFencingToken = 0
	return spec
}
