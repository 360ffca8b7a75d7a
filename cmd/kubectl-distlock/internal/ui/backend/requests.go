package backend

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// requester is a row in the results of a search. Its State is set only by row, because few of them are shown.
type requester struct {
	ui.Request
	// object is its name in a timeline, which records a claim and not the pod behind it. It is empty for a member's claim.
	object string
	state  func() string
}

func (r requester) row() ui.Request {
	r.State = r.state()
	return r.Request
}

// matchingRequests returns the requesters that match a search. CronJobs come first, and finished Jobs last. The order is
// otherwise newest first.
func matchingRequests(s *diagnosis.Snapshot, usages diagnosis.Usages, query search, now time.Time) (found []requester) {
	for _, u := range usages {
		found = append(found, filter(append(requestsOn(u, now), cronJobsOn(u, s.Runs)...), query.matchesRequest)...)
	}
	slices.SortFunc(found, func(a, b requester) int {
		return cmp.Or(
			trueFirst(strings.HasPrefix(a.Owner, cronJobOwnerPrefix), strings.HasPrefix(b.Owner, cronJobOwnerPrefix)),
			trueFirst(!a.Ended, !b.Ended), b.Since.Compare(a.Since), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Lock, b.Lock),
		)
	})
	return found
}

// requestsOn returns the holders, waiters and other Jobs of a lock.
func requestsOn(u *diagnosis.Usage, now time.Time) (all []requester) {
	stalled := ""
	if u.Overdue(now) != "" {
		stalled = "; the controller is not serving this lock"
	}
	index := map[string]int{}
	add := func(owner string, ref *v1alpha1.ObjectRef, since time.Time, state func() string) {
		r := requester{state: state, Request: ui.Request{
			Name: inspect.Identify(u, v1alpha1.Hold{Owner: owner, Ref: ref}), Owner: owner, Namespace: u.Key.Namespace, Lock: u.Key.Name,
			Since: since, Attribution: attributionOf(u.Attribution(owner, ref)),
		}}
		if u.Name(owner, ref) == attribution.RequesterName(owner, ref) {
			r.object = attribution.NameOf(owner, ref)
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
				return fmt.Sprintf("is waiting at position %d of %d; the lock is %s%s", i+1, len(queue), inspect.State(u), stalled)
			})
		}
		for _, w := range unqueued {
			add(w.Owner, w.Ref, w.Arrival(), func() string { return "is not queued: " + u.NoteOn(w) + stalled })
		}
	}
	for _, j := range slices.Concat(u.Jobs, u.HeldBack, u.Unguarded) {
		r := protocol.JobRequest(v1alpha1.DistLockSpec{}, j)
		if _, known := index[r.Owner]; !known {
			add(r.Owner, r.Ref, r.Since, func() string { return jobStatus(u, j) })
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

// jobStatus describes a Job that neither holds its lock nor is queued.
func jobStatus(u *diagnosis.Usage, j *batchv1.Job) string {
	lockIsAbsent := u.Missing != "" || u.OnDemand
	switch {
	case workload.IsWaiting(j) && !workload.IsHeldBack(j) && lockIsAbsent:
		return inspect.JobStatus(j) + ": " + u.PlaceOf(j).Text
	case workload.StateOf(j).Succeeded && j.Status.StartTime != nil && !workload.IsUnguarded(j):
		return "has finished; " + inspect.Waited(j)
	}
	return inspect.JobStatus(j)
}

// cronJobsOn returns the CronJobs that name a lock. runs are as in a snapshot.
func cronJobsOn(u *diagnosis.Usage, runs []*batchv1.Job) (all []requester) {
	for _, cron := range u.CronJobs {
		name := u.ObjectName("CronJob", cron)
		r := requester{
			Request: ui.Request{Name: name, Owner: ownerOf(cron), Namespace: u.Key.Namespace, Lock: u.Key.Name},
			object:  name,
			state:   func() string { return inspect.CronJobStatus(cron, workload.RunsOf(cron, runs)) },
		}
		if last := cron.Status.LastScheduleTime; last != nil {
			r.Since = last.Time
		}
		all = append(all, r)
	}
	return all
}

// cronJobOwnerPrefix begins the text by which the page selects a CronJob. No lock stores such an owner.
const cronJobOwnerPrefix = "cronjob/"

// ownerOf returns the text by which the page selects a Job or CronJob.
func ownerOf(o client.Object) string {
	if _, isCronJob := o.(*batchv1.CronJob); isCronJob {
		return cronJobOwnerPrefix + o.GetName() + "/" + string(o.GetUID())
	}
	return protocol.JobOwner(o.GetName(), o.GetUID())
}
