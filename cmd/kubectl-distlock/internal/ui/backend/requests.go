package backend

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// matchingRequests returns the waiters, holders and former holders whose names match a search. They are sorted newest
// first, with finished Jobs last.
func matchingRequests(usages diagnosis.Usages, search string, now time.Time) (found []ui.Request) {
	for _, u := range usages {
		for _, r := range requestsOn(u, now) {
			if strings.Contains(strings.ToLower(r.Name+" "+r.Object+" "+r.Owner), search) {
				found = append(found, r)
			}
		}
	}
	slices.SortFunc(found, func(a, b ui.Request) int {
		if a.Ended != b.Ended {
			return cmp.Compare(fmt.Sprint(a.Ended), fmt.Sprint(b.Ended))
		}
		return cmp.Or(b.Since.Compare(a.Since), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Lock, b.Lock))
	})
	return found
}

// requestsOn returns the holders, waiters and finished Jobs of a lock.
func requestsOn(u *diagnosis.Usage, now time.Time) (all []ui.Request) {
	known, stalled := map[string]bool{}, u.Overdue(now) != ""
	add := func(owner string, ref *v1alpha1.ObjectRef, since time.Time, state string, ended bool) {
		if stalled && !ended {
			state += "; the controller is not serving this lock"
		}
		if known[owner] {
			return
		}
		known[owner] = true
		r := ui.Request{Name: u.Name(owner, ref), Owner: owner, Namespace: u.Key.Namespace, Lock: u.Key.Name, Since: since, State: state, Ended: ended}
		if r.Name == attribution.RequesterName(owner, ref) {
			r.Object = attribution.NameOf(owner, ref)
		}
		all = append(all, r)
	}
	if u.Lock != nil {
		for _, h := range u.Lock.Status.Holders {
			add(h.Owner, h.Ref, h.AcquireTime.Time, "holds the lock"+afterWaiting(u.Jobs, h), false)
		}
		queue, unqueued := u.Queue()
		state := inspect.State(u)
		for i, w := range queue {
			add(w.Owner, w.Ref, w.Arrival(), fmt.Sprintf("is waiting at position %d of %d; the lock is %s", i+1, len(queue), state), false)
		}
		for _, w := range unqueued {
			add(w.Owner, w.Ref, w.Arrival(), "is not queued: "+w.Note, false)
		}
	}
	for _, j := range slices.Concat(u.Jobs, u.Unguarded) {
		r, outcome := protocol.JobRequest(v1alpha1.DistLockSpec{}, j), workload.FinalCondition(j)
		if outcome != nil {
			r.Since = outcome.LastTransitionTime.Time
		}
		add(r.Owner, r.Ref, r.Since, jobState(u, j), outcome != nil)
	}
	return all
}

// afterWaiting describes how long a hold's Job waited.
func afterWaiting(jobs []*batchv1.Job, h v1alpha1.Hold) string {
	i := slices.IndexFunc(jobs, func(j *batchv1.Job) bool { return h.Ref != nil && j.UID == h.Ref.UID })
	if i < 0 {
		return ""
	}
	return " after waiting " + duration.HumanDuration(max(h.AcquireTime.Sub(request.FromJob(jobs[i]).Since), 0))
}

// jobState describes a Job that neither holds its lock nor is queued.
func jobState(u *diagnosis.Usage, j *batchv1.Job) string {
	switch {
	case workload.IsUnguarded(j):
		return "was admitted without the gate, so the lock does not protect it"
	case workload.FinalCondition(j) != nil:
		return finishedState(j)
	case j.DeletionTimestamp != nil:
		return "is being deleted"
	case !workload.IsWaiting(j):
		return "has started"
	case u.OnDemand:
		return "is waiting for the controller to create this per-key lock"
	case u.Missing != "":
		return fmt.Sprintf("is waiting for DistLock %s, which does not exist. %s", u.Key, u.Missing)
	}
	return "is waiting for a lock that is not visible here"
}

func finishedState(j *batchv1.Job) string {
	switch outcome := workload.FinalCondition(j); {
	case protocol.EndingOf(outcome.Reason).IsWithoutGrant():
		return "did not start: " + outcome.Message
	case j.Status.StartTime == nil:
		return "finished without starting"
	case j.Status.StartTime.Sub(request.FromJob(j).Since) < time.Second:
		return "has finished; it did not wait"
	}
	return "has finished; it waited " + duration.HumanDuration(j.Status.StartTime.Sub(request.FromJob(j).Since))
}
