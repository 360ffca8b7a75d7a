package reconciler

// A lock's status does not show whether the Job, claim or session behind a hold has ended. Before each decision, this
// file reads those objects, and adds the age of each hold. Without these facts, protocol.Decide could not end a hold
// whose holder is gone (rule: no orphans). It is one stage of Reconciler.read (see read.go).

import (
	"context"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// holdsSnapshot is what is known about a lock's holds.
type holdsSnapshot struct {
	Facts       map[string]protocol.HoldFacts     // by owner
	SessionPods map[types.UID]*v1alpha1.ObjectRef // by session: the pod that owns the claim of its heartbeat
	AwaitedWork map[types.UID]string              // by deleted holder: the work whose success the watch might still report
	requesters                                    // of the holders
}

// holder is what was read for one hold. The fields that don't apply to its kind are nil.
type holder struct {
	facts      protocol.HoldFacts
	job        *batchv1.Job
	pods       *podCheck
	claim      *v1alpha1.LockClaim
	sessionPod *v1alpha1.ObjectRef
	// awaitedWork is the result of reader.awaitedWork.
	awaitedWork string
}

func (s holdsSnapshot) add(h v1alpha1.Hold, found holder) {
	s.Facts[h.Owner] = found.facts
	if found.job != nil {
		s.Jobs[h.Ref.UID] = found.job
	}
	if found.pods != nil {
		s.Pods[h.Ref.UID] = *found.pods
	}
	if found.claim != nil {
		s.Claims[h.Ref.UID] = found.claim
	}
	if found.sessionPod != nil {
		s.SessionPods[h.Ref.UID] = found.sessionPod
	}
	if found.awaitedWork != "" {
		s.AwaitedWork[h.Ref.UID] = found.awaitedWork
	}
}

// holdReader is the stage that reads the Job, claim or session behind each hold.
type holdReader struct {
	index   *queue.Index
	tracker *tracker.Tracker
	pods    *HolderPodWatcher
}

// read returns the facts about each hold. In the replica's memory, it records the verdicts on Jobs, and backdates the
// holds that began before the replica started.
func (r *holdReader) read(ctx context.Context, in *reader, lock lockSnapshot, tokenTimes []v1alpha1.TokenTime) (holdsSnapshot, error) {
	holds := holdsSnapshot{
		Facts:       map[string]protocol.HoldFacts{},
		SessionPods: map[types.UID]*v1alpha1.ObjectRef{},
		AwaitedWork: map[types.UID]string{},
		requesters:  newRequesters(),
	}
	for _, h := range lock.Lock.Status.Holders {
		found, err := r.readHolder(ctx, in, lock, h)
		if err != nil {
			return holdsSnapshot{}, err
		}
		found.facts.Ended = found.facts.Ended || r.pods.state(lock.Key, watchIDOfHold(h)).ended
		if lock.State.LimitsHolds() {
			found.facts.StartTime = startTimeOf(h, found.job)
			granted := protocol.TimeOfToken(tokenTimes, h.FencingToken)
			if granted.IsZero() {
				granted = found.facts.StartTime
			}
			backdate(ctx, in, r.tracker, lock.Lock.UID, h.FencingToken, granted)
		}
		found.facts.Unchanged, found.facts.Held = r.tracker.HoldAge(lock.Lock.UID, h.Owner)
		holds.add(h, found)
	}
	return holds, nil
}

func (r *holdReader) readHolder(ctx context.Context, in *reader, lock lockSnapshot, h v1alpha1.Hold) (holder, error) {
	switch kind := protocol.DecodeRef(h.Ref).Kind; {
	case kind == protocol.KindJob:
		return r.readJob(ctx, in, lock, h)
	case kind == protocol.KindClaim:
		return r.readClaim(ctx, in, lock, h)
	case protocol.InSession(h):
		return r.readSession(ctx, in, lock, h)
	}
	return holder{}, nil
}
