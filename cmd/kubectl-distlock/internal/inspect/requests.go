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
	// State continues Name. It is a function because few requests are shown.
	State func() string

	created time.Time // of its claim, or zero
}

// Requests returns the requests that match. CronJobs come first, and finished Jobs last. The order is otherwise newest first.
func (o Overview) Requests(matches func(Request) bool) (found []Request) {
	for _, f := range o.Findings {
		for _, r := range append(requestsOn(f.Usage, o.now), cronJobsOn(f.Usage, o.snapshot)...) {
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
			add(h.Owner, h.Ref, h.AcquireTime.Time, func() string { return "holds the lock" + stalled })
		}
		queue, unqueued := u.Queue()
		for i, w := range queue {
			add(w.Owner, w.Ref, w.Arrival(), func() string {
				return fmt.Sprintf("is waiting at position %d of %d; the lock is %s%s", i+1, len(queue), State(u), stalled)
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
		if cron := request.CronJobOf(j); cron != nil {
			all[index[r.Owner]].RunOf = u.ObjectName("CronJob", &metav1.ObjectMeta{Namespace: j.Namespace, Name: cron.Name})
		}
	}
	return all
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
func cronJobsOn(u *diagnosis.Usage, s *diagnosis.Snapshot) (all []Request) {
	for _, cron := range u.CronJobs {
		name := u.ObjectName("CronJob", cron)
		r := Request{
			Name: name, Owner: OwnerOf(cron), Lock: u.Key, Namespace: cron.Namespace, Object: name,
			State: func() string {
				return cronJobStatus(cron, workload.RunsOf(cron, s.Runs), s.HasJobsOf.Has(cron.Namespace))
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
