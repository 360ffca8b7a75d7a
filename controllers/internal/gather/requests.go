package gather

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// confirmRunsWithoutLock checks, at the API server, whether a Job really runs without the
// lock. It returns the Job as it is now, or nil if the Job doesn't want the lock any more,
// and whether the Job may have pods. If the Job is stopped, a live list of its pods says
// so, because the Job's status may lag.
//
// A Job gets the lock before it runs. So the Job is read first, and the lock after it. If
// the lock has changed since it was gathered, the Job may hold it now, and
// confirmRunsWithoutLock fails with ErrChanged.
func (r *Reader) confirmRunsWithoutLock(ctx context.Context, g *Facts, job *batchv1.Job) (*batchv1.Job, bool, error) {
	live, err := r.LiveJob(ctx, protocol.JobRef(job.Name, job.UID), job.Namespace)
	if err != nil || live == nil || !objects.FactsOf(live).IsActive() {
		return nil, false, err
	}
	if idle, err := r.isEndingWithoutPods(ctx, g, live); idle || err != nil {
		return nil, false, err
	}
	if objects.FactsOf(live).Stopped {
		ended, err := r.podsEnded(ctx, g, live.UID)
		if ended {
			r.Contenders.Note(g.Key, live.UID, queue.Nothing)
		}
		return live, !ended, err
	}
	lock := &v1alpha1.DistLock{}
	if err := r.Live.Get(ctx, g.Key, lock); client.IgnoreNotFound(err) != nil {
		return nil, false, fmt.Errorf("reading DistLock %s: %w", g.Key, err)
	}
	if lock.ResourceVersion != g.Lock.ResourceVersion {
		return nil, false, fmt.Errorf("DistLock %s, while Job %s was looked at: %w", g.Key, job.Name, ErrChanged)
	}
	r.Contenders.Note(g.Key, live.UID, queue.PodsWithoutLock)
	return live, true, nil
}

// isEndingWithoutPods reports whether a Job without a hold has no pod and is about to finish.
func (r *Reader) isEndingWithoutPods(ctx context.Context, g *Facts, job *batchv1.Job) (bool, error) {
	if jobstate.Verdict(job).Decided {
		ended, err := r.podsEnded(ctx, g, job.UID)
		if ended {
			r.Contenders.Note(g.Key, job.UID, queue.Done)
		}
		return ended, err
	}
	// An older replica releases a lock as soon as the Job's only pod has succeeded. Nothing is noted here, so
	// the Job is checked again until it has finished.
	if known, _ := r.Contenders.Find(g.Key, job.UID); known.Found != queue.HoldOver {
		return false, nil
	}
	live, err := r.LiveVerdict(ctx, job)
	if err != nil || !live.Completing && !live.Decided {
		return false, err
	}
	g.LookAgainIn = protocol.Soonest(g.LookAgainIn, countingPause)
	return r.podsEnded(ctx, g, job.UID)
}

// unseen is the Seen of a request that the watch has yet to show.
const unseen = math.MaxInt64

// requestMaker makes the requests for one lock, from Jobs and claims as they are now.
type requestMaker struct {
	*Reader
	g         *Facts
	made      map[types.UID]*protocol.Request // by Job or claim; nil: it doesn't want the lock
	counted   int                             // how many of made the queue counts as waiting
	barred    int                             // waiters from namespaces that the lock doesn't allow
	contested map[types.UID]bool              // the Jobs in Observed.Groups, which may leave the queue
}

// gatherRequests makes the requests that can matter for this decision: of the holders, of
// the stored queue, of the first that wait, and of those that always need a check. The
// others are only counted.
func (r *Reader) gatherRequests(ctx context.Context, g *Facts) error {
	rs := requestMaker{Reader: r, g: g, made: map[types.UID]*protocol.Request{}, contested: map[types.UID]bool{}}
	if err := rs.addHoldersAndQueue(ctx); err != nil {
		return err
	}
	if err := rs.confirmStoredOrder(ctx); err != nil {
		return err
	}
	for _, a := range r.Contenders.NeedingCheck(g.Key) {
		if rs.postpones(a) {
			continue
		}
		if _, err := rs.requestOf(ctx, a); err != nil {
			return err
		}
	}
	for _, add := range []func(context.Context) error{rs.addMultiLock, rs.addAtHub, rs.addGivingUp, rs.addQueueHead, rs.addAnswers} {
		if err := add(ctx); err != nil {
			return err
		}
	}
	for _, request := range rs.made {
		if request != nil {
			g.Observed.Requests = append(g.Observed.Requests, *request)
		}
	}
	_, all := r.Contenders.Position(g.Key, "")
	g.Observed.MoreWaiting = max(all-rs.counted, 0)
	return nil
}

// addHoldersAndQueue makes the requests of the holders and of the stored queue. A holder
// whose hold ends may want the lock again.
func (rs *requestMaker) addHoldersAndQueue(ctx context.Context) error {
	for _, ref := range protocol.RefsIn(rs.g.Lock.Status) {
		kind := queue.KindOf(ref)
		if kind == queue.Other {
			continue
		}
		a, known := rs.Contenders.Find(rs.g.Key, ref.UID)
		if !known {
			a = queue.Contender{Kind: kind, UID: ref.UID, Name: ref.Name, Seen: unseen, From: protocol.NamespaceOf(ref, "")}
		}
		if _, err := rs.requestOf(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// addQueueHead adds the waiters that no other request may overtake (rule: order), so it must
// be the last step that adds requests. Watch events arrive during a reconcile. Only a pass
// that adds nothing is certain to have seen every waiter that arrived before the others.
func (rs *requestMaker) addQueueHead(ctx context.Context) error {
	for {
		before := len(rs.made)
		if err := rs.addGroups(ctx); err != nil {
			return err
		}
		if err := rs.addFirstWaiting(ctx); err != nil || len(rs.made) == before {
			return err
		}
	}
}

// addFirstWaiting makes the requests of those that wait, in their order. It stops when
// nobody further back could be granted the lock now or get a place in the stored queue.
// Nobody behind an Exclusive request can be granted the lock.
func (rs *requestMaker) addFirstWaiting(ctx context.Context) error {
	var last queue.Contender
	blocks := rs.g.State.BlocksLaterRequests(rs.g.Observed.Holds)
	for wanted, blocked := 0, 0; blocked <= protocol.Limits.StoredQueue && wanted < protocol.Limits.StoredQueue+protocol.Limits.Holders; {
		next := rs.Contenders.WaitingAfter(rs.g.Key, last, protocol.Limits.StoredQueue)
		if len(next) == 0 {
			return nil
		}
		for _, last = range next {
			if !rs.allows(last) {
				continue // it is only looked at to tell it, and when it gives up
			}
			request, err := rs.requestOf(ctx, last)
			if err != nil {
				return err
			}
			if request == nil || rs.contested[last.UID] || !blocks(*request) {
				continue
			}
			wanted++
			if blocked > 0 || request.Mode == v1alpha1.Exclusive {
				blocked++
			}
		}
	}
	return nil
}

// maxBarred is how many waiters from namespaces that a lock doesn't allow one reconcile reports to. Anyone can
// create those, and each report is a write that the lock's next handover would wait for.
const maxBarred = 2

// postpones reports whether to leave a waiter to a later reconcile, which it schedules.
func (rs *requestMaker) postpones(a queue.Contender) bool {
	if _, made := rs.made[a.UID]; made || a.Phase != queue.Waiting || a.Found != queue.Nothing || rs.allows(a) {
		return false
	}
	if rs.barred++; rs.barred <= maxBarred {
		return false
	}
	rs.g.LookAgainIn = protocol.Soonest(rs.g.LookAgainIn, 100*time.Millisecond)
	return true
}

// allows reports whether the lock may be taken from the namespace of a Job or claim.
func (rs *requestMaker) allows(a queue.Contender) bool {
	return a.From == "" || rs.g.State.Missing || protocol.Allows(rs.g.Lock.Spec, rs.g.Key.Namespace, a.From)
}

// requestOf returns the request of a Job or claim as it is now, or nil if it doesn't want
// the lock.
func (rs *requestMaker) requestOf(ctx context.Context, a queue.Contender) (*protocol.Request, error) {
	if request, done := rs.made[a.UID]; done {
		return request, nil
	}
	rs.g.noteNamespace(a.Ref())
	var request *protocol.Request
	var err error
	switch a.Kind {
	case queue.Job:
		request, err = rs.requestOfJob(ctx, a)
	case queue.Claim:
		request, err = rs.requestOfClaim(ctx, a)
	case queue.Other:
	}
	if err == nil && request == nil && rs.g.Jobs[a.UID] == nil && rs.g.Claims[a.UID] == nil {
		rs.Contenders.ObjectDeleted(rs.g.Key, a.UID) // the API server says that it is gone
	}
	if request != nil && !request.Running && !rs.InScope(cmp.Or(a.From, rs.g.Key.Namespace)) {
		request = nil // its namespace has left the scope, so it leaves the stored queue
	}
	if request != nil {
		request.Seen, request.Barred = a.Seen, rs.g.WhyBarred(*request) != nil
	}
	rs.made[a.UID] = request
	if a.Waits() && a.Locks == "" {
		rs.counted++
	}
	return request, err
}

func (rs *requestMaker) requestOfJob(ctx context.Context, a queue.Contender) (*protocol.Request, error) {
	job, err := rs.findJob(ctx, rs.g, a.Ref())
	if err != nil {
		return nil, err
	}
	if job == nil || job.DeletionTimestamp != nil {
		return rs.requestOfDeletedJob(ctx, a)
	}
	f := objects.FactsOf(job)
	if f.Finished {
		rs.Contenders.NotWaiting(rs.g.Key, a.UID)
	}
	if !f.IsActive() || !slices.Contains(objects.LocksOf(job), rs.g.Key) {
		return nil, nil
	}
	_, holds := rs.g.State.Hold(objects.JobOwner(job))
	mayRun := f.MayRun() || a.Found == queue.PodsWithoutLock
	if f.Decided && (holds || !mayRun || a.Found == queue.Done) {
		return nil, nil
	}
	running := false
	if !holds && mayRun {
		if job, running, err = rs.confirmRunsWithoutLock(ctx, rs.g, job); err != nil || job == nil {
			return nil, err
		}
		rs.g.Jobs[a.UID] = job
	}
	return rs.requestAsAnnotated(job, running), nil
}

// requestOfDeletedJob keeps others from the lock while a deleted Job still has pods that
// run without the lock. If the Job has a hold, jobHold sees to that.
func (rs *requestMaker) requestOfDeletedJob(ctx context.Context, a queue.Contender) (*protocol.Request, error) {
	now, _ := rs.Contenders.Find(rs.g.Key, a.UID)
	owner := protocol.JobOwner(a.Name, a.UID)
	if _, holds := rs.g.State.Hold(owner); holds || !now.MayHavePods() {
		return nil, nil
	}
	ended, err := rs.podsOfJobWithoutHoldEnded(ctx, rs.g, now)
	if err != nil || ended {
		return nil, err
	}
	return rs.requestToKeepOthersOut(owner, a.Ref()), nil
}

// requestToKeepOthersOut returns an Exclusive request. It is for a Job that may have pods,
// if nobody can say any more what it asks for.
func (rs *requestMaker) requestToKeepOthersOut(owner string, ref *v1alpha1.ObjectRef) *protocol.Request {
	return &protocol.Request{
		Waiter:  protocol.NewWaiter(rs.g.Lock.Spec, owner, new(v1alpha1.Exclusive), nil, nil, ref),
		Running: true,
	}
}

// requestAsAnnotated returns what a Job requests in its annotations, and notes if that is impossible.
// An impossible request of a Job that may have pods still keeps others from the lock.
func (rs *requestMaker) requestAsAnnotated(job *batchv1.Job, running bool) *protocol.Request {
	request := objects.Job{Job: job}.Request(rs.g.Lock.Spec)
	request.Running = running
	err := request.Invalid
	if why := rs.g.WhyBarred(request); errors.Is(why, protocol.ErrNoRemember) {
		err = fmt.Errorf("annotation %s: %w", v1alpha1.OnceAnnotation, why)
	}
	if err != nil {
		rs.g.BadRequests = append(rs.g.BadRequests, BadRequest{job, err})
	}
	if err != nil && running {
		return rs.requestToKeepOthersOut(request.Owner, request.Ref)
	}
	return &request
}

func (rs *requestMaker) requestOfClaim(ctx context.Context, a queue.Contender) (*protocol.Request, error) {
	claim, err := rs.findClaim(ctx, rs.g, a.Ref())
	if err != nil || claim == nil || !protocol.ClaimWaits(claim) {
		return nil, err
	}
	request := objects.Claim{LockClaim: claim}.Request(rs.g.Lock.Spec)
	_, holds := rs.g.State.Hold(request.Owner)
	// A multi-lock claim can lose a reservation and keep waiting. Its status shows whether it was granted.
	if claim.Spec.LeaseDurationSeconds != nil && !request.MultiLock && !holds && (a.Found == queue.Done || rs.g.Lock.Status.LastGranted == request.Owner) {
		rs.noteHoldHasEnded(claim)
		return nil, nil
	}
	if !request.Skips && rs.isFromLostMember(ctx, rs.g, claim) { // a free lock is never skipped
		request.Deferred = protocol.MemberLost
	}
	return &request, nil
}

// noteHoldHasEnded notes that a leased claim has had its hold, although its status doesn't
// say so. The holder has released the lock, and should delete the claim now. If it doesn't,
// the controller does it after GraceOfClaim.
func (rs *requestMaker) noteHoldHasEnded(claim *v1alpha1.LockClaim) {
	rs.Contenders.Note(rs.g.Key, claim.UID, queue.Done)
	if left := GraceOfClaim - rs.Seen.DeletedFor(claim.UID); left > 0 {
		rs.g.LookAgainIn = protocol.Soonest(rs.g.LookAgainIn, left)
	} else {
		rs.g.ClaimsToDelete = append(rs.g.ClaimsToDelete, claim)
	}
}
