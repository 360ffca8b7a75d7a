package integration_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A burst of events must not starve other requests, such as the leader's lease renewal.
func TestEvents_WrittenSequentially_Slow(t *testing.T) {
	t.Parallel()
	const jobs = 20
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
	var under atomic.Int32
	event := writes(http.MethodPost, "/events")
	first, unblock := c.block(func(req *http.Request) bool {
		if event(req) {
			under.Add(1)
		}
		return event(req)
	})
	defer unblock()
	var waiting []*batchv1.Job
	for i := range jobs {
		waiting = append(waiting, jobOn(t, ns, fmt.Sprint("job-", i), "nightly"))
	}
	await(t, first, "the first event")
	untilClaim(t, claimOn(t, ns, "last", "nightly", nil), v1alpha1.ReasonWaiting) // the controller decides about it after all the others
	if n := under.Load(); n != 1 {
		t.Errorf("%d events were in flight concurrently", n)
	}
	unblock()
	for _, job := range waiting {
		awaitEvent(t, job, "WaitingForLock")
	}
}

// No event is repeated while a new leader is reading the earlier events.
func TestEvents_NotRepeatedWhileLoading(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	var waiting []*batchv1.Job
	for _, name := range []string{"a", "b"} {
		lockIn(t, ns, name, v1alpha1.DistLockSpec{})
		untilClaim(t, claimOn(t, ns, "holder-"+name, name, nil), v1alpha1.ReasonGranted)
		job := jobOn(t, ns, "waits-for-"+name, name)
		awaitEvent(t, job, "WaitingForLock")
		waiting = append(waiting, job)
	}
	c.kill()
	next := newController(t, ns)
	reads, unblock := next.block(func(req *http.Request) bool {
		return req.Method == http.MethodGet && strings.HasSuffix(req.URL.Path, "/events")
	})
	defer unblock()
	next.start(t)
	await(t, reads, "the reading")
	awaitResponse(t, ns) // both locks have been reconciled by now
	unblock()
	awaitEvent(t, jobOn(t, ns, "last", "a"), "WaitingForLock")
	for _, job := range waiting {
		expectEventCounts(t, job, map[string]int{"WaitingForLock": 1})
	}
}
