package reconciler

// A write to a lock conflicts if anyone else has written it since it was read, and a busy client leaves only short lulls.
// If each attempt repeated the live reads for every holder, a few holders would make all attempts conflict. So the
// attempts of one reconcile share their findings, and a retry reads little but the lock.
//
// That is as safe as one slow attempt. A lock's version never covers its Jobs, claims and pods, so they can always change
// between a read and the write. What the version does cover is in each finding's question: a finding about a hold applies
// only while the lock has that hold, and one about a Job without a hold only while the Job has none.
//
// No finding outlasts its reconcile. The next one may follow a restore of etcd, which brings back Jobs that had ended.

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// slowReads is the time in live reads after which a busy lock has probably changed.
const slowReads = 50 * time.Millisecond

// findings has what the attempts of one reconcile have read. The zero value is empty.
type findings struct {
	// The findings apply to this lock with this spec.
	lock       types.UID
	generation int64
	// took is how long it has taken to find them.
	took time.Duration

	gone            sets.Set[v1alpha1.ObjectRef] // a live read has not found them
	jobs            answers[holdID, *batchv1.Job]
	sessions        answers[holdID, *v1alpha1.DistLock]
	mayHaveRun      answers[holdID, bool]
	starts          answers[startQuestion, jobYield]
	pods            answers[podsQuestion, podCheck]
	jobsWithoutHold answers[jobQuestion, jobWithoutHold]
	changedCronJobs answers[cronJobQuestion, []string]
}

// restrictTo forgets the findings if the lock has been recreated, or its spec has changed.
func (f *findings) restrictTo(lock *v1alpha1.DistLock) {
	if f.lock != lock.UID || f.generation != lock.Generation {
		*f = findings{lock: lock.UID, generation: lock.Generation}
	}
}

// addGone records that a live read, which took the given time, has not found an object.
func (f *findings) addGone(ref v1alpha1.ObjectRef, took time.Duration) {
	if f.gone == nil {
		f.gone = sets.New[v1alpha1.ObjectRef]()
	}
	f.gone.Insert(ref)
	f.took += took
}

// holdID identifies a hold in a question. A token is never issued again, and a revocation makes it another hold.
type holdID struct {
	owner   string
	ref     v1alpha1.ObjectRef
	token   int64
	revoked bool
}

// idOfHold identifies a hold that has a reference.
func idOfHold(h v1alpha1.Hold) holdID {
	return holdID{owner: h.Owner, ref: *h.Ref, token: h.FencingToken, revoked: h.RevokeTime != nil}
}

// startQuestion asks whether a holder must yield.
type startQuestion struct {
	hold                       holdID
	blocksWaiter, revokedAtHub bool
	// atLimit reports whether the hold has reached maxHoldSeconds. Each attempt measures the hold's age again, and would revoke
	// it with a verdict from before the limit.
	atLimit bool
}

// jobQuestion asks about a Job in a given state.
type jobQuestion struct {
	job   v1alpha1.ObjectRef
	state protocol.JobState
}

// podsQuestion asks whether a Job can still have pods.
type podsQuestion struct {
	jobQuestion
	hold holdID // zero for a Job without a hold
	// evidence is set for a Job without a hold, because a later version of the lock can show that its grace period is over.
	evidence protocol.PodEvidence
}

// cronJobQuestion asks which annotations the CronJob of a waiting run has changed.
type cronJobQuestion struct {
	run     types.UID
	atFault string // the annotations for which the lock rejects the run, separated by commas
}

// answers has the findings for one kind of question. A question must have all that its answer takes from the lock's status.
type answers[Question comparable, Answer any] map[Question]finding[Answer]

type finding[Answer any] struct {
	answer    Answer
	recheckAt time.Time // when the read has asked for another reconcile, or zero
}

// readOnce returns the answer that an earlier attempt has found, and otherwise calls read. It keeps no failure.
func (a *answers[Question, Answer]) readOnce(in *reader, q Question, read func() (Answer, error)) (Answer, error) {
	began := in.clock.Now()
	if earlier, found := (*a)[q]; found {
		if !earlier.recheckAt.IsZero() {
			in.recheckAfter(max(earlier.recheckAt.Sub(began), time.Millisecond))
		}
		return earlier.answer, nil
	}

	otherRecheck, tookBefore := in.recheck, in.findings.took
	in.recheck = 0
	answer, err := read()
	ownRecheck := in.recheck
	in.recheckAfter(otherRecheck)
	if err != nil {
		return answer, err
	}

	found := finding[Answer]{answer: answer}
	if ownRecheck > 0 {
		found.recheckAt = began.Add(ownRecheck)
	}
	if *a == nil {
		*a = answers[Question, Answer]{}
	}
	(*a)[q] = found
	in.findings.took = tookBefore + in.clock.Since(began) // this includes any finding within read
	return answer, nil
}
