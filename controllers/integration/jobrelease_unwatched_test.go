package integration_test

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The hold's Job or claim was created and deleted during a watch outage, so no event reports its end.
func TestJobRelease_WithoutWatchEvent_Slow(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]struct {
		hidden map[string]string
		hold   func(t *testing.T, ns string) (end func())
	}{
		"a bound claim that is deleted": {map[string]string{"lockclaims": "holder"}, func(t *testing.T, ns string) func() {
			holder := untilClaim(t, claimOn(t, ns, "holder", "nightly", nil), v1alpha1.ReasonGranted)
			return func() { fixture.Must(t, admin.Delete(t.Context(), holder)) }
		}},
		"a leased claim whose lease runs out": {map[string]string{"lockclaims": "holder"}, func(t *testing.T, ns string) func() {
			holder := claimOn(t, ns, "holder", "nightly", new(int32(3)))
			untilLock(t, ns, "nightly", "held", heldByClaim(holder))
			return func() {}
		}},
		"a Job that completes": {map[string]string{"jobs": "holder"}, func(t *testing.T, ns string) func() {
			holder := jobOn(t, ns, "holder", "nightly", func(j *batchv1.Job) { multiPodSpecs["two-at-once"](&j.Spec) })
			pods := runningPodsOf(t, holder, 2)
			return func() {
				for _, p := range pods {
					setPhase(t, p, corev1.PodSucceeded)
				}
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			first := startController(t, ns, withClock(stoppedClock())) // it ends no lease
			lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
			end := r.hold(t, ns)
			next := untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonWaiting)
			first.kill()
			startController(t, ns, hideFromCache(r.hidden))
			reconcileAndGet(t, ns, "nightly")
			end()
			untilClaim(t, next, v1alpha1.ReasonGranted)
		})
	}
}

// While the policies are missing, any user can make this change.
func TestJobRelease_LockAnnotationRemoved_Slow(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a := jobOn(t, ns, "a", "nightly", func(j *batchv1.Job) { multiPodSpecs["two-at-once"](&j.Spec) })
	pods := runningPodsOf(t, a, 2)
	next := untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonWaiting)
	// The controller may change a request only together with the label, as it does to adopt a Job.
	patchAsController(t, a, `{"metadata":{"annotations":{"distlock.dev/lock":null},"labels":{"distlock.dev/gated":"other"}}}`)
	patchAsController(t, a, `{"metadata":{"labels":{"distlock.dev/gated":"true"}}}`)
	if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) {
		t.Fatalf("the lock was passed on while the pods were there: %+v", l.Status)
	}
	for _, p := range pods {
		setPhase(t, p, corev1.PodSucceeded)
	}
	untilClaim(t, next, v1alpha1.ReasonGranted)
}
