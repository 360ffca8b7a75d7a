package integration_test

import (
	"encoding/json"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The tests in this file change the spec of a held lock. No change ends a hold, or alters its mode, permits, token or
// lease.

// Lowering the capacity below the held permits ends no hold.
func TestSpecChange_CapacityBelowHeldPermits(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "licences", v1alpha1.DistLockSpec{Capacity: new(int32(3))})
	var jobs []*batchv1.Job
	var pods []*corev1.Pod
	for _, name := range []string{"one", "two", "three"} {
		jobs = append(jobs, jobOn(t, ns, name, "licences"))
		pods = append(pods, podOf(t, jobs[len(jobs)-1]))
	}
	four := jobOn(t, ns, "four", "licences")
	before := untilQueued(t, ns, "licences", 1)
	setSpec(t, ns, "licences", map[string]any{"capacity": 1})

	after := reconcileAndGet(t, ns, "licences")
	for _, j := range jobs {
		if was, is := holderOf(before, j), holderOf(after, j); is == nil || is.FencingToken != was.FencingToken || is.RevokeTime != nil {
			t.Errorf("the hold of %s was %+v, is %+v", j.Name, was, is)
		}
	}
	for i := range 2 {
		setPhase(t, pods[i], corev1.PodSucceeded)
		untilLock(t, ns, "licences", "let go by one", func(l *v1alpha1.DistLock) bool { return holderOf(l, jobs[i]) == nil })
		if l := reconcileAndGet(t, ns, "licences"); holderOf(l, four) != nil {
			t.Fatalf("four got in while one permit of one was held: %+v", l.Status)
		}
	}
	setPhase(t, pods[2], corev1.PodSucceeded)
	untilLock(t, ns, "licences", "held by four", heldBy(four))
}

// A hold keeps its lease duration when the lock's default changes.
func TestSpecChange_HoldKeepsLease(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	clk := &steppedClock{}
	startController(t, ns, withClock(clk))
	for name, leases := range map[string]struct{ before, after int32 }{"shorter": {60, 3}, "longer": {60, 3600}} {
		h := newHolder(t, ns, name, leases.before)
		reconcileAndGet(t, ns, name)
		setSpec(t, ns, name, map[string]any{"leaseDurationSeconds": leases.after})
		clk.step(50 * time.Second)
		if l := reconcileAndGet(t, ns, name); len(l.Status.Holders) != 1 || l.Status.FencingToken != h.token {
			t.Errorf("%s: the hold ended before its lease: %+v", name, l.Status)
		}
		clk.step(time.Minute)
		untilClaim(t, claimOn(t, ns, "after-"+name, name, nil), v1alpha1.ReasonGranted)
	}
}

// The value of lockDelaySeconds at the expiry applies.
func TestSpecChange_LockDelay(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	clk := &steppedClock{}
	startController(t, ns, withClock(clk))
	newHolder(t, ns, "service", 3600)
	reconcileAndGet(t, ns, "service")
	setSpec(t, ns, "service", map[string]any{"lockDelaySeconds": 1800})
	clk.step(2 * time.Hour)
	untilClaim(t, claimOn(t, ns, "early", "service", nil), v1alpha1.ReasonWaiting)
	if l := untilLock(t, ns, "service", "closed", inCooldown); len(l.Status.Holders) > 0 {
		t.Errorf("closed while held: %+v", l.Status)
	}
	clk.step(30 * time.Minute)
	untilClaim(t, claimOn(t, ns, "poke", "service", nil), v1alpha1.ReasonWaiting)
	untilLock(t, ns, "service", "held by the first that waited", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
}

func inCooldown(l *v1alpha1.DistLock) bool { return l.Status.ClosedSeconds > 0 }

// setSpec changes fields of a lock's spec. nil removes a field.
func setSpec(t *testing.T, ns, lock string, fields map[string]any) {
	t.Helper()
	patch, err := json.Marshal(map[string]any{"spec": fields})
	fixture.Must(t, err)
	l := &v1alpha1.DistLock{}
	l.Namespace, l.Name = ns, lock
	fixture.Must(t, admin.Patch(t.Context(), l, client.RawPatch(types.MergePatchType, patch)))
}
