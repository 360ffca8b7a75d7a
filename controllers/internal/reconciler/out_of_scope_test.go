package reconciler

import (
	"errors"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// A lock outside the scope times out only the waiters that are served, and no later Job with the name of one.
func TestOutOfScope_WhoTimesOut(t *testing.T) {
	a := newJobCluster()
	a.reconciler.queue.scope = onlyNamespace("guests")
	a.arriveFrom("guests", "late")
	a.arriveFrom("others", "unserved")
	a.arriveFrom("guests", "recreated")
	a.jobs["recreated"].UID = "another"
	guests, err := a.reconciler.queue.readGuests(t.Context(), a.reconciler.newReader(a.key), missingLock(a.key))
	if err != nil || len(guests.Requests) != 1 || !guests.Requests[0].TimedOut {
		t.Errorf("got %v with error %v, want only the late Job", guests.Requests, err)
	}

	// Nothing but the retry after an error would read the waiter again.
	outage := errors.New("connection refused")
	in := a.reconciler.newReader(a.key)
	in.cache = &singleObject{err: outage}
	if _, err := a.reconciler.queue.readGuests(t.Context(), in, missingLock(a.key)); !errors.Is(err, outage) {
		t.Errorf("got %v, want %v", err, outage)
	}
}

// arriveFrom delivers the watch event of a Job in another namespace, which times out after a second.
func (a *jobCluster) arriveFrom(namespace, name string) {
	a.arrive(name, time.Minute, v1alpha1.WaitTimeoutAnnotation, "1s")
	job := a.jobs[name]
	job.Namespace = namespace
	job.Annotations[v1alpha1.LockAnnotation] = a.key.String()
	a.reconciler.replica.Index.Update(a.key, objects.EntryOfJob(job))
}

// onlyNamespace is a Scope with one namespace.
type onlyNamespace string

func (s onlyNamespace) Contains(namespace string) bool { return namespace == string(s) }
func (onlyNamespace) IsEntering(string) bool           { return false }
