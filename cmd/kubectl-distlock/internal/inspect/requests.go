package inspect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Request is a holder, a waiter, another Job or a CronJob of a lock.
type Request struct {
	// Name is for display, such as Job/nightly.
	Name string
	// Owner identifies it for Select.
	Owner string
	Lock  types.NamespacedName
	// Namespace is that of its object.
	Namespace string
	// Object is its name in a timeline, which records a claim and not the pod behind it. It is empty for a member's claim.
	Object string
	// RunOf names the CronJob of a run, and is otherwise empty.
	RunOf string
	// Since is when it entered its state, or when a CronJob last ran. It can be zero.
	Since time.Time
	// Ended reports whether it is a finished Job.
	Ended       bool
	Attribution v1alpha1.Attribution
	// HeldBack says by whom and why a Job is held back. It is empty for any other request.
	HeldBack string
	// Slots are those of a holder.
	Slots string
	// IsListed reports whether its lock is one of the overview's Locks.
	IsListed bool
	// State continues Name. It is a function because few requests are shown.
	State func() string

	created time.Time // of its claim, or zero
}

// Histories returns what the controller has recorded about a lock, or nil. The lock can be nil.
type Histories func(*v1alpha1.DistLock) *v1alpha1.LockHistory

// Requests returns the requests that match. CronJobs come first, and finished Jobs last. The order is otherwise newest first.
// Only the State of a CronJob calls histories.
func (o Overview) Requests(matches func(Request) bool, histories Histories) (found []Request) {
	for _, f := range o.Findings {
		for _, r := range append(requestsOn(f.Usage, o.now), cronJobsOn(f.Usage, o.snapshot, histories)...) {
			r.IsListed = f.Usage.Lock != nil
			if matches(r) {
				found = append(found, r)
			}
		}
	}
	slices.SortFunc(found, func(a, b Request) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), b.Since.Compare(a.Since), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Lock.Name, b.Lock.Name))
	})
	return found
}

// rank orders the kinds of requests.
func (r Request) rank() int {
	switch {
	case strings.HasPrefix(r.Owner, cronJobOwnerPrefix):
		return 0
	case r.Ended:
		return 2
	}
	return 1
}

// requestsOn returns the holders, waiters and other Jobs of a lock.
func requestsOn(u *diagnosis.Usage, now time.Time) (all []Request) {
	stalled := ""
	if u.Overdue(now) != "" {
		stalled = "; the controller is not serving this lock"
	}
	index := map[string]int{}
	add := func(owner string, ref *v1alpha1.ObjectRef, since time.Time, state func() string) {
		hold := v1alpha1.Hold{Owner: owner, Ref: ref}
		r := Request{
			Name: Identify(u, hold), Owner: owner, Lock: u.Key, Namespace: protocol.NamespaceOf(ref, u.Key.Namespace),
			Since: since, Attribution: u.Attribution(owner, ref), State: state,
		}
		if claim := u.ClaimOf(hold); claim != nil {
			r.created = claim.CreationTimestamp.Time
		}
		if u.Name(owner, ref) == attribution.RequesterName(owner, ref) {
			r.Object = attribution.NameOf(owner, ref)
		}
		index[owner] = len(all)
		all = append(all, r)
	}
	if u.Lock != nil {
		for _, h := range u.Lock.Status.Holders {
			slots := protocol.SlotsOf(u.Lock.Status, h.Owner)
			add(h.Owner, h.Ref, h.AcquireTime.Time, func() string { return strings.TrimSuffix("holds the lock with slot "+slots, " with slot ") + stalled })
			all[index[h.Owner]].Slots = slots
		}
		queue, unqueued := u.Queue()
		for i, w := range queue {
			add(w.Owner, w.Ref, w.Arrival(), func() string {
				return fmt.Sprintf("is waiting at position %d of %d; %s%s", i+1, len(queue), causeOfWait(u, w), stalled)
			})
		}
		for _, w := range unqueued {
			add(w.Owner, w.Ref, w.Arrival(), func() string { return "is not queued: " + u.NoteOn(w) + stalled })
		}
	}
	for _, j := range slices.Concat(u.Jobs, u.HeldBack, u.Unguarded) {
		r := protocol.JobRequest(v1alpha1.DistLockSpec{}, j)
		if _, known := index[r.Owner]; !known {
			add(r.Owner, r.Ref, r.Since, func() string { return unqueuedJobStatus(u, j) })
			if outcome := workload.FinalCondition(j); outcome != nil {
				all[index[r.Owner]].Since = outcome.LastTransitionTime.Time
				all[index[r.Owner]].Ended = true
			}
		}
		if workload.IsHeldBack(j) {
			all[index[r.Owner]].HeldBack = diagnosis.HeldBackText(j)
		}
		if cron := request.CronJobOf(j); cron != nil {
			all[index[r.Owner]].RunOf = u.ObjectName("CronJob", &metav1.ObjectMeta{Namespace: j.Namespace, Name: cron.Name})
		}
	}
	return all
}

// causeOfWait says why a waiter does not have the lock. The lock's state says so, except to a Job that names a pause.
func causeOfWait(u *diagnosis.Usage, w diagnosis.Waiter) string {
	if w.DuringPause == "" {
		return "the lock is " + State(u)
	}
	text := u.PlaceOf(u.JobOf(v1alpha1.Hold{Ref: w.Ref})).Text
	if predicate, found := strings.CutPrefix(text, "it "); found {
		return "the lock " + predicate
	}
	return text
}

// unqueuedJobStatus describes a Job that neither holds its lock nor is queued.
func unqueuedJobStatus(u *diagnosis.Usage, j *batchv1.Job) string {
	lockIsAbsent := u.Missing != "" || u.OnDemand
	switch {
	case workload.IsWaiting(j) && !workload.IsHeldBack(j) && lockIsAbsent:
		return JobStatus(j) + ": " + u.PlaceOf(j).Text
	case workload.StateOf(j).Succeeded && j.Status.StartTime != nil && !workload.IsUnguarded(j):
		return "has finished; " + Waited(j)
	}
	return JobStatus(j)
}

// cronJobsOn returns the CronJobs that name a lock of a snapshot.
func cronJobsOn(u *diagnosis.Usage, s *diagnosis.Snapshot, histories Histories) (all []Request) {
	for _, cron := range u.CronJobs {
		name := u.ObjectName("CronJob", cron)
		r := Request{
			Name: name, Owner: OwnerOf(cron), Lock: u.Key, Namespace: cron.Namespace, Object: name,
			State: func() string {
				runs, hasAllRuns := workload.RunsOf(cron, s.Runs), s.HasJobsOf.Has(cron.Namespace)
				status := cronJobStatus(cron, runs, hasAllRuns)
				if !hasAllRuns {
					return status
				}
				return strings.TrimSuffix(status+". "+lastRun(u, cron, runs, histories), ". ")
			},
		}
		if last := cron.Status.LastScheduleTime; last != nil {
			r.Since = last.Time
		}
		all = append(all, r)
	}
	return all
}

// cronJobOwnerPrefix begins the Owner of a CronJob. No lock stores such an owner.
const cronJobOwnerPrefix = "cronjob/"

// OwnerOf returns the Request.Owner of a Job or CronJob.
func OwnerOf(o client.Object) string {
	if _, isCronJob := o.(*batchv1.CronJob); isCronJob {
		return cronJobOwnerPrefix + o.GetName() + "/" + string(o.GetUID())
	}
	return protocol.JobOwner(o.GetName(), o.GetUID())
}
