package integration_test

import (
	"strconv"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// scenario is a sequence of events on the lock "nightly" that leaves it free. It must survive any number of failovers.
type scenario struct {
	name      string
	namespace func(*testing.T) string
	setUp     func(t *testing.T, ns string) // is called before any controller runs
	steps     func(t *testing.T, ns string)
	revoked   string // the Job whose hold is revoked
}

var scenarios = []scenario{
	{name: "a Job after another", namespace: namespace, steps: runHandover},
	{name: "a revocation", namespace: namespace, steps: runRevocation, revoked: "a"},
	{name: "an expiry", namespace: namespace, steps: runExpiry},
	{name: "bound claims", namespace: namespace, steps: runBoundClaims},
	{name: "an intruder", namespace: uncheckedNamespace, setUp: setUpJobWithoutLock, steps: runJobWithoutLock, revoked: "intruder"},
}

func runHandover(t *testing.T, ns string) {
	a := jobOn(t, ns, "a", "nightly")
	pod := running(t, a)
	b := jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 1)
	setPhase(t, pod, corev1.PodSucceeded)
	setPhase(t, running(t, b), corev1.PodSucceeded)
}

func runRevocation(t *testing.T, ns string) {
	a := jobOn(t, ns, "a", "nightly")
	running(t, a)
	b := jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 1)
	revoke(t, ns, "nightly", ownerOf(a))
	stop(t, ns, "a")
	setPhase(t, running(t, b), corev1.PodSucceeded)
	setPhase(t, running(t, a), corev1.PodSucceeded) // its second run
}

func runExpiry(t *testing.T, ns string) {
	lock := getLock(t, ns, "nightly")
	dead := claimOn(t, ns, "dead", "nightly", new(int32(4))) // the next claim arrives before the hold expires
	held := firstLockVersion(t, lock, heldByClaim(dead))
	next := untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonGranted)
	if next.Status.FencingToken <= held.Status.FencingToken {
		t.Errorf("token %d after token %d", next.Status.FencingToken, held.Status.FencingToken)
	}
	if err := admin.Get(t.Context(), client.ObjectKeyFromObject(dead), dead); !apierrors.IsNotFound(err) {
		t.Errorf("the expired claim: %v, want not found", err)
	}
	fixture.Must(t, admin.Delete(t.Context(), next))
}

func runBoundClaims(t *testing.T, ns string) {
	first := untilClaim(t, claimOn(t, ns, "first", "nightly", nil), v1alpha1.ReasonGranted)
	second := claimOn(t, ns, "second", "nightly", nil)
	untilQueued(t, ns, "nightly", 1)
	revoke(t, ns, "nightly", "claim/"+string(first.UID))
	untilClaim(t, first, v1alpha1.ReasonRevoked)
	fixture.Must(t, admin.Delete(t.Context(), first))
	fixture.Must(t, admin.Delete(t.Context(), untilClaim(t, second, v1alpha1.ReasonGranted)))
}

func setUpJobWithoutLock(t *testing.T, ns string) {
	j := jobOn(t, ns, "intruder", "nightly")
	asController, err := client.New(controllerConfig, client.Options{Scheme: admin.Scheme()})
	fixture.Must(t, err)
	fixture.Must(t, asController.Patch(t.Context(), j, client.RawPatch(types.MergePatchType, []byte(`{"spec":{"suspend":false}}`))))
	podOf(t, j)
}

func runJobWithoutLock(t *testing.T, ns string) {
	later := jobOn(t, ns, "later", "nightly")
	var intruder batchv1.Job
	fixture.Must(t, admin.Get(t.Context(), types.NamespacedName{Namespace: ns, Name: "intruder"}, &intruder))
	untilLock(t, ns, "nightly", "held by the intruder, who must go", func(l *v1alpha1.DistLock) bool {
		return heldBy(&intruder)(l) && l.Status.Holders[0].RevokeTime != nil
	})
	untilQueued(t, ns, "nightly", 1)
	if j := untilJob(t, ns, "later", "there", func(*batchv1.Job) bool { return true }); !fixture.Suspended(j) {
		t.Error("another Job was started while the pod without the lock was running")
	}
	stop(t, ns, "intruder")
	setPhase(t, running(t, later), corev1.PodSucceeded)
	setPhase(t, running(t, &intruder), corev1.PodSucceeded)
}

// running waits for a Job's pod and sets it running. It checks that the Job holds the lock,
// and that the pod has the token of the hold.
func running(t *testing.T, j *batchv1.Job) *corev1.Pod {
	t.Helper()
	pod := podOf(t, j)
	l := untilLock(t, j.Namespace, "nightly", "held by "+j.Name, heldBy(j))
	if token := strconv.FormatInt(l.Status.Holders[0].FencingToken, 10); pod.Annotations[v1alpha1.TokenAnnotation] != token {
		t.Errorf("the pod of %s bears token %s, its hold %s", j.Name, pod.Annotations[v1alpha1.TokenAnnotation], token)
	}
	return pod
}

func heldByClaim(c *v1alpha1.LockClaim) func(*v1alpha1.DistLock) bool {
	return func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && l.Status.Holders[0].Owner == "claim/"+string(c.UID)
	}
}
