package integration_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A controller that is killed and restarted continues to serve its locks.
func TestFailover_ControllerRestarts(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	first := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a := jobOn(t, ns, "a", "nightly")
	pod := podOf(t, a)
	b := jobOn(t, ns, "b", "nightly")
	before := untilQueued(t, ns, "nightly", 1)
	leased := newHolder(t, ns, "service", fixture.SteadyLeaseSeconds)

	first.kill()
	leased.renewTimes(t, 2)
	clk := stoppedClock()
	startController(t, ns, withClock(clk))
	claim := claimOn(t, ns, "after", "nightly", nil)
	untilClaim(t, claim, v1alpha1.ReasonWaiting) // the new controller has reconciled the lock
	clk.unfreeze()
	leased.renewTimes(t, 10) // for longer than its lease

	after := untilQueued(t, ns, "nightly", 2)
	if h, was := after.Status.Holders[0], before.Status.Holders[0]; h.Owner != was.Owner || h.FencingToken != was.FencingToken {
		t.Errorf("held by %s with token %d, before by %s with %d", h.Owner, h.FencingToken, was.Owner, was.FencingToken)
	}
	if j := untilJob(t, ns, "b", "there", func(*batchv1.Job) bool { return true }); !fixture.Suspended(j) {
		t.Error("b was started concurrently with a")
	}
	setPhase(t, pod, corev1.PodSucceeded)
	untilStarted(t, ns, b.Name)
	setPhase(t, podOf(t, b), corev1.PodSucceeded)
	untilClaim(t, claim, v1alpha1.ReasonGranted)
}

// Deleting a holder and twenty waiters at once leaves no hold or queue entry.
func TestQueue_HolderAndWaitersDeleted(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	untilStarted(t, ns, jobOn(t, ns, "holder", "nightly").Name)
	for i := range 20 {
		jobOn(t, ns, fmt.Sprintf("waiter-%d", i), "nightly")
	}
	untilLock(t, ns, "nightly", "with waiters", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) > 0 })

	fixture.Must(t, admin.DeleteAllOf(t.Context(), &batchv1.Job{}, client.InNamespace(ns), client.PropagationPolicy(metav1.DeletePropagationBackground)))
	untilFree(t, ns, "nightly")
	untilStarted(t, ns, jobOn(t, ns, "next", "nightly").Name)
}

// Jobs can be created while the controller is down, and annotated ones wait for their lock.
func TestOutage_JobsCreatedWithoutController(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	gated := jobOn(t, ns, "gated", "nightly")
	untilJob(t, ns, "gated", "suspended for the Job controller", func(j *batchv1.Job) bool {
		return len(j.Status.Conditions) > 0 && j.Status.Conditions[0].Type == batchv1.JobSuspended
	})
	free := jobOn(t, ns, "free", "")
	setPhase(t, podOf(t, free), corev1.PodSucceeded)
	untilJob(t, ns, "free", "completed", fixture.Complete)
	if pods := podsOf(t, gated); len(pods) > 0 {
		t.Fatalf("the gated Job has %d pods without holding the lock", len(pods))
	}
	startController(t, ns)
	untilStarted(t, ns, "gated")
}

// Tokens keep increasing when the lock is deleted and recreated.
func TestToken_IncreasesAfterRecreation(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	var last int64
	for i := range 3 {
		j := jobOn(t, ns, fmt.Sprintf("run-%d", i), "nightly")
		held := untilLock(t, ns, "nightly", "held", heldBy(j))
		if held.Status.FencingToken <= last {
			t.Fatalf("token %d after token %d", held.Status.FencingToken, last)
		}
		last = held.Status.FencingToken
		setPhase(t, podOf(t, j), corev1.PodSucceeded)
		fixture.Must(t, admin.Delete(t.Context(), untilFree(t, ns, "nightly")))
		lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	}
}

// An expiry that was decided before a renewal conflicts and does not end the hold.
func TestLease_RenewalRacesExpiry(t *testing.T) {
	t.Parallel()
	t.Run("the renewal comes first", func(t *testing.T) {
		ns, clk := namespace(t), &steppedClock{}
		c := startController(t, ns, withClock(clk))
		holder := newHolder(t, ns, "service", 3)
		put := writes(http.MethodPut, "/distlocks/service/status")
		reached, unblock := c.block(put)
		defer unblock()
		await(t, reached, "the expiry") // it is decided, and not written yet
		clk.stop()                      // so the hold does not expire after this renewal
		fixture.Must(t, holder.renew(t.Context()))
		onResponse := c.responseCodes(put)
		unblock()
		if code := await(t, onResponse, "the answer to the expiry"); code != http.StatusConflict {
			t.Errorf("the expiry got status %d", code)
		}
		untilClaim(t, claimOn(t, ns, "next", "service", nil), v1alpha1.ReasonWaiting)
		l := untilQueued(t, ns, "service", 1)
		if len(l.Status.Holders) != 1 || l.Status.FencingToken != holder.token {
			t.Errorf("the renewed hold is gone: %+v", l.Status)
		}
	})
	t.Run("the expiry comes first", func(t *testing.T) {
		ns := namespace(t)
		startController(t, ns)
		holder := newHolder(t, ns, "service", 3)
		claim := untilClaim(t, claimOn(t, ns, "next", "service", nil), v1alpha1.ReasonGranted)
		if err := holder.renew(t.Context()); err == nil {
			t.Error("an expired hold was renewed")
		}
		if l := untilQueued(t, ns, "service", 0); l.Status.FencingToken != claim.Status.FencingToken || claim.Status.FencingToken <= holder.token {
			t.Errorf("tokens: lock %d, claim %d, expired hold %d", l.Status.FencingToken, claim.Status.FencingToken, holder.token)
		}
	})
	t.Run("of two that write from the same version one wins", func(t *testing.T) {
		ns := namespace(t)
		holder := newHolder(t, ns, "service", 3)
		for range 50 {
			l := untilLock(t, ns, "service", "there", func(*v1alpha1.DistLock) bool { return true })
			s, err := protocol.StateOf(l)
			fixture.Must(t, err)
			renewed, err := s.Renew(holder.owner, holder.token, time.Now())
			fixture.Must(t, err)
			expired, err := s.Expire(holder.owner, holder.token, time.Minute, time.Now())
			fixture.Must(t, err)
			expired, err = expired.Grant(protocol.NewWaiter(l.Spec, "next", nil, nil, new(int32(3)), nil), time.Now())
			fixture.Must(t, err)
			results := make(chan error, 2)
			for _, next := range []protocol.State{renewed, expired} {
				mine := l.DeepCopy()
				mine.Status = next.Status
				go func() { results <- admin.Status().Update(t.Context(), mine) }()
			}
			one, other := <-results, <-results
			if (one == nil) == (other == nil) || !apierrors.IsConflict(fmt.Errorf("%w", errorOf(one, other))) {
				t.Fatalf("results %v and %v, want one success and one conflict", one, other)
			}
			l = untilLock(t, ns, "service", "there", func(*v1alpha1.DistLock) bool { return true })
			holder.owner, holder.token = l.Status.Holders[0].Owner, l.Status.Holders[0].FencingToken
			if len(l.Status.Holders) != 1 {
				t.Fatalf("two holds: %+v", l.Status)
			}
			if holder.owner == "next" {
				holder.removeHold(t)
			}
		}
	})
}

// A grant that was decided from a stale cache conflicts and does not replace the holder.
func TestStaleCache_GrantConflicts(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	reached, unblock := c.block(writes(http.MethodPut, "/distlocks/nightly/status"))
	defer unblock()
	late := jobOn(t, ns, "late", "nightly")
	await(t, reached, "the grant") // it was decided from a cache that shows a free lock
	holder := &holder{ns: ns, lock: "nightly", lease: 3600}
	holder.removeHold(t)
	onResponse := c.responseCodes(writes(http.MethodPut, "/distlocks/nightly/status"))
	unblock()
	if code := await(t, onResponse, "the answer to the grant"); code != http.StatusConflict {
		t.Errorf("the grant got status %d", code)
	}
	l := untilQueued(t, ns, "nightly", 1)
	if len(l.Status.Holders) != 1 || l.Status.FencingToken != holder.token {
		t.Errorf("the hold that the cache did not show is gone: %+v", l.Status)
	}
	if l.Status.Queue[0].Owner != ownerOf(late) {
		t.Errorf("%s waits, want %s", l.Status.Queue[0].Owner, ownerOf(late))
	}
}

// Reapplying the manifests does not change the lock's status.
func TestSpecChange_ManifestsReapplied(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	jobOn(t, ns, "a", "nightly")
	untilStarted(t, ns, "a")
	jobOn(t, ns, "b", "nightly")
	before := untilQueued(t, ns, "nightly", 1)

	manifest := func(more string) []byte {
		return []byte(`{"apiVersion":"distlock.dev/v1alpha1","kind":"DistLock","metadata":{"name":"nightly","namespace":"` + ns + `"},"spec":{"leaseDurationSeconds":20}` + more + `}`)
	}
	for name, apply := range map[string]func() error{
		"server-side apply": func() error {
			return admin.Patch(t.Context(), before.DeepCopy(), client.RawPatch(types.ApplyPatchType, manifest("")), client.FieldOwner("gitops"), client.ForceOwnership)
		},
		"server-side apply with a status": func() error {
			return admin.Patch(t.Context(), before.DeepCopy(), client.RawPatch(types.ApplyPatchType, manifest(`,"status":{"fencingToken":0,"holders":[]}`)), client.FieldOwner("gitops"), client.ForceOwnership)
		},
		"merge patch": func() error {
			return admin.Patch(t.Context(), before.DeepCopy(), client.RawPatch(types.MergePatchType, manifest(`,"status":null`)))
		},
		"replace": func() error {
			return retry.RetryOnConflict(retry.DefaultRetry, func() error {
				l := &v1alpha1.DistLock{}
				if err := admin.Get(t.Context(), client.ObjectKeyFromObject(before), l); err != nil {
					return err
				}
				l.Spec.LeaseDurationSeconds, l.Status = 25, v1alpha1.DistLockStatus{}
				return admin.Update(t.Context(), l)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			fixture.Must(t, apply())
			after := untilQueued(t, ns, "nightly", 1)
			if !sameHoldersQueueAndToken(before, after) {
				t.Errorf("status before\n%+v\nafter\n%+v", before.Status, after.Status)
			}
		})
	}
}

// A stalled resume that arrives after the revocation does not start the Job.
func TestRevoke_DelayedResumeIsRejected(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	stalled := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	reached, unblock := stalled.block(writes(http.MethodPatch, "/jobs/j1"))
	defer unblock()
	j1 := jobOn(t, ns, "j1", "nightly")
	await(t, reached, "the resume of j1")

	startController(t, ns) // another controller, which also believes that it leads, resumes j1 and revokes it
	j2 := jobOn(t, ns, "j2", "nightly")
	revoke(t, ns, "nightly", ownerOf(j1))
	stop(t, ns, "j1")
	untilLock(t, ns, "nightly", "held by j2", heldBy(j2))
	untilStarted(t, ns, "j2")
	was := untilJob(t, ns, "j1", "suspended", fixture.Suspended)

	onResponse := stalled.responseCodes(writes(http.MethodPatch, "/jobs/j1"))
	unblock()
	if code := await(t, onResponse, "the late resume"); code != http.StatusUnprocessableEntity {
		t.Errorf("the late resume got status %d", code)
	}
	now := untilJob(t, ns, "j1", "there", func(*batchv1.Job) bool { return true })
	if !fixture.Suspended(now) || now.Spec.Template.Annotations[v1alpha1.TokenAnnotation] != was.Spec.Template.Annotations[v1alpha1.TokenAnnotation] {
		t.Errorf("j1 was resumed late: %+v", now.Spec.Suspend)
	}
}

// sameHoldersQueueAndToken reports whether holders, queue and token are the same.
func sameHoldersQueueAndToken(a, b *v1alpha1.DistLock) bool {
	return !protocol.State{Status: a.Status}.Differs(protocol.State{Status: b.Status})
}

func errorOf(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

// await receives from a channel, or fails the test after a timeout.
func await[T any](t *testing.T, c <-chan T, what string) T {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), fixture.Timeout)
	defer cancel()
	select {
	case v := <-c:
		return v
	case <-ctx.Done():
		t.Fatalf("timed out waiting for %s", what)
		panic("unreachable")
	}
}
