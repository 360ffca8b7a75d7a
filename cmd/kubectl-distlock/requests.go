package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/ui"
)

// wanted is a lock with the Jobs and claims that name it.
type wanted struct {
	key    types.NamespacedName
	lock   *v1alpha1.DistLock // nil: there is none, or it can't be seen
	jobs   []batchv1.Job
	claims []v1alpha1.LockClaim
}

// wantedBy returns a lock with those of some Jobs and claims that name it.
func wantedBy(l *v1alpha1.DistLock, jobs []batchv1.Job, claims []v1alpha1.LockClaim) *wanted {
	w := &wanted{key: client.ObjectKeyFromObject(l), lock: l}
	for _, j := range jobs {
		if j.Namespace == l.Namespace && wants(j.Annotations[v1alpha1.LockAnnotation], l) {
			w.jobs = append(w.jobs, j)
		}
	}
	for _, c := range claims {
		if c.Namespace == l.Namespace && wants(c.Spec.LockName, l) {
			w.claims = append(w.claims, c)
		}
	}
	return w
}

// noController is said where the controller has left something undone.
const noController = "DistLock's controller does not seem to run"

// wanted returns all locks that there are, or that somebody names.
func (b *board) wanted() map[types.NamespacedName]*wanted {
	all := map[types.NamespacedName]*wanted{}
	named := func(asked, from string) (locks []*wanted) {
		for _, one := range protocol.LockNames(asked) {
			namespace, name := protocol.SplitLock(one, from)
			key := types.NamespacedName{Namespace: namespace, Name: name}
			if all[key] == nil {
				all[key] = &wanted{key: key}
			}
			locks = append(locks, all[key])
		}
		return locks
	}
	for _, l := range objectsOf[*v1alpha1.DistLock](b.locks) {
		all[client.ObjectKeyFromObject(l)] = &wanted{key: client.ObjectKeyFromObject(l), lock: l}
	}
	for _, j := range objectsOf[*batchv1.Job](b.jobs) {
		for _, w := range named(j.Annotations[v1alpha1.LockAnnotation], j.Namespace) {
			w.jobs = append(w.jobs, *j)
		}
	}
	for _, c := range objectsOf[*v1alpha1.LockClaim](b.claims) {
		for _, w := range named(c.Spec.LockName, c.Namespace) {
			w.claims = append(w.claims, *c)
		}
	}
	return all
}

// requestsLike returns who has a name that fits a search, and waits for a lock, holds it or had it.
// Those that came last are first, and Jobs that have ended are behind the others.
func (b *board) requestsLike(search string) (found []ui.Request) {
	for _, w := range b.wanted() {
		for _, r := range b.requestsOn(w) {
			if strings.Contains(strings.ToLower(r.Name+" "+r.Owner), search) {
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

// requestsOn returns who holds a lock, who waits for it, and which Jobs had it.
func (b *board) requestsOn(w *wanted) (all []ui.Request) {
	known, unserved := map[string]bool{}, ""
	if w.unserved() != "" {
		unserved = "; " + noController
	}
	add := func(owner string, ref *v1alpha1.ObjectRef, since time.Time, state string, ended bool) {
		if !known[owner] {
			known[owner] = true
			if !ended {
				state += unserved
			}
			all = append(all, ui.Request{Name: nameOf(owner, ref), Owner: owner, Namespace: w.key.Namespace, Lock: w.key.Name, Since: since, State: state, Ended: ended})
		}
	}
	if l := w.lock; l != nil {
		for _, h := range l.Status.Holders {
			add(h.Owner, h.Ref, h.AcquireTime.Time, "holds the lock"+afterWaiting(w.jobs, h), false)
		}
		queue, others := queueOf(l, w.jobs, w.claims)
		for i, x := range queue {
			add(x.Owner, x.Ref, x.since, fmt.Sprintf("waits at place %d of %d; the lock is %s", i+1, len(queue), lockState(l)), false)
		}
		for _, x := range others {
			add(x.Owner, x.Ref, x.since, x.note, false)
		}
	}
	for i := range w.jobs {
		j := &w.jobs[i]
		since, ended := protocol.JobSince(j), jobHasEnded(j)
		if ended {
			since = j.Status.Conditions[len(j.Status.Conditions)-1].LastTransitionTime.Time
		}
		add(protocol.JobOwner(j.Name, j.UID), protocol.JobRef(j.Name, j.UID), since, b.whyNoPlace(w, j), ended)
	}
	return all
}

// unserved says what the controller has left undone for a lock, although it does that at once when it
// runs. It is empty if all is done, or if that can't be seen.
func (w *wanted) unserved() string {
	for i := range w.claims {
		c := &w.claims[i]
		if c.Spec.LeaseDurationSeconds == nil && protocol.ClaimWaits(c) && grantedCondition(c) == nil && isLate(c.CreationTimestamp.Time) {
			return "LockClaim/" + c.Name + " has no answer"
		}
	}
	if w.lock == nil || w.lock.DeletionTimestamp != nil {
		return ""
	}
	for i := range w.jobs {
		if what := w.leftUndone(&w.jobs[i]); what != "" {
			return "Job/" + w.jobs[i].Name + " " + what
		}
	}
	return ""
}

// isLate reports whether the controller should have acted long ago on what was so then.
func isLate(since time.Time) bool { return time.Since(since) > answerTime }

func (w *wanted) leftUndone(j *batchv1.Job) string {
	h, holds := protocol.State{Status: w.lock.Status}.Hold(protocol.JobOwner(j.Name, j.UID))
	if holds && jobHasEnded(j) {
		if conditions := j.Status.Conditions; isLate(conditions[len(conditions)-1].LastTransitionTime.Time) {
			return "has ended and still holds the lock"
		}
		return ""
	}
	if !jobNeedsLock(j) || !ptr.Deref(j.Spec.Suspend, false) || protocol.WantsSeveral(j.Annotations[v1alpha1.LockAnnotation]) {
		return ""
	}
	switch {
	case holds && h.RevokeTime == nil && isLate(h.AcquireTime.Time):
		return "was granted the lock and is not started"
	case !holds && isLate(protocol.JobSince(j)) && w.hasPlaceFor(j):
		return "has no place in the queue"
	}
	return ""
}

// hasPlaceFor reports whether a Job that waits should be in the stored queue, and is not.
func (w *wanted) hasPlaceFor(j *batchv1.Job) bool {
	asked, err := protocol.JobWaiter(w.lock.Spec, j)
	place, _ := protocol.PlaceIn(w.lock.Status, asked.Owner)
	return place == 0 && len(w.lock.Status.Queue) < protocol.MinStoredQueue() && err == nil && j.Namespace == w.lock.Namespace &&
		j.Annotations[v1alpha1.OnceAnnotation] == "" && !protocol.State{Spec: w.lock.Spec}.NeverFits(asked)
}

// afterWaiting says how long the Job of a hold had waited for it.
func afterWaiting(jobs []batchv1.Job, h v1alpha1.Hold) string {
	i := slices.IndexFunc(jobs, func(j batchv1.Job) bool { return protocol.JobOwner(j.Name, j.UID) == h.Owner })
	if i < 0 {
		return ""
	}
	return "; it had waited for " + duration.HumanDuration(max(h.AcquireTime.Sub(protocol.JobSince(&jobs[i])), 0))
}

// howItEnded says of a Job that has ended whether it had to wait for its lock.
func howItEnded(j *batchv1.Job) string {
	gaveUp := []string{v1alpha1.ReasonWaitTimeout, v1alpha1.ReasonLockHeld, v1alpha1.ReasonAlreadyDone}
	for _, c := range j.Status.Conditions {
		if slices.Contains(gaveUp, c.Reason) {
			return "did not start: it " + c.Message
		}
	}
	if j.Status.StartTime == nil {
		return "has ended, and never started"
	}
	waited := j.Status.StartTime.Sub(protocol.JobSince(j))
	if waited < time.Second {
		return "has ended; it did not have to wait"
	}
	return "has ended; before it started, it had waited for " + duration.HumanDuration(waited)
}

// whyNoPlace says why a Job neither holds its lock nor stands in its queue.
func (b *board) whyNoPlace(w *wanted, j *batchv1.Job) string {
	listed, _, err := b.locks.state()
	switch {
	case jobHasEnded(j):
		return howItEnded(j)
	case !ptr.Deref(j.Spec.Suspend, false):
		return "has started"
	case w.lock != nil:
		return "waits behind those that the lock lists"
	case b.isForKey(w.key):
		return "waits until DistLock's controller makes this lock: see whether it runs"
	case listed && err == nil && (b.watchedNamespace == "" || b.watchedNamespace == w.key.Namespace):
		return fmt.Sprintf("waits, because there is no DistLock %q in namespace %q: create it", w.key.Name, w.key.Namespace)
	}
	return "waits for a lock that you cannot see here"
}

// isForKey reports whether the controller makes a lock of this name on first use.
func (b *board) isForKey(key types.NamespacedName) bool {
	parent, found, _ := b.locks.GetByKey(key.Namespace + "/" + protocol.ParentOf(key.Name))
	return found && protocol.LockForKey(parent.(*v1alpha1.DistLock), key.Name) != nil
}
