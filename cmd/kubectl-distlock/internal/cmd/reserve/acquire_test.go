package reserve

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// In a pod, the claim's name includes the pod's UID.
func TestAcquire_ClaimNameHasPodUID(t *testing.T) {
	uid := string(uuid.NewUUID())
	t.Setenv(claimant.PodEnv, uid)
	name := (&acquireOptions{}).newClaim(&cli.Cluster{}, strings.Repeat("l", 253)).Name
	if !strings.HasSuffix(name, "-"+uid) || len(validation.IsDNS1123Subdomain(name)) > 0 {
		t.Errorf("a claim named %q", name)
	}
}

// If a lock shrinks below a waiting claim's permits, the error gives the remedies for a capacity and for slots.
func TestClaimError_TooManyPermits(t *testing.T) {
	condition := &metav1.Condition{Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonTooManyPermits}
	err := claimError(t.Context(), &cli.Cluster{}, &v1alpha1.LockClaim{}, condition)
	if cli.ExitCode(err) != cli.ExitUsage || !strings.Contains(err.Error(), "raise spec.capacity or add to spec.slots") {
		t.Errorf("got %v with code %d", err, cli.ExitCode(err))
	}
}

// watchUntilCanceled ends the watch of a fake client with its context, as a real one ends.
func watchUntilCanceled(ctx context.Context, c client.WithWatch, list client.ObjectList, opts ...client.ListOption) (watch.Interface, error) {
	w, err := c.Watch(ctx, list, opts...)
	if err == nil {
		context.AfterFunc(ctx, w.Stop)
	}
	return w, err
}

// withHeldLedger returns a cluster without a controller, in which the claim first holds the lock ledger.
func withHeldLedger(t *testing.T) *cli.Cluster {
	t.Helper()
	const ns = "work"
	first := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "first", UID: "first"}}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}}
	held, err := protocol.State{Version: 7}.Grant(protocol.ClaimWaiter(l.Spec, first), time.Now())
	fixture.Must(t, err)
	l.Status = held.Status
	byName := func(o client.Object) []string { return []string{o.GetName()} }
	api := fake.NewClientBuilder().
		WithScheme(cli.Scheme).
		WithObjects(l).
		WithIndex(&v1alpha1.DistLock{}, metav1.ObjectNameField, byName).
		WithIndex(&v1alpha1.LockClaim{}, metav1.ObjectNameField, byName).
		WithInterceptorFuncs(interceptor.Funcs{Watch: watchUntilCanceled}).
		Build()
	return &cli.Cluster{Plugin: cli.New(genericiooptions.IOStreams{ErrOut: io.Discard}, ""), WithWatch: api, Namespace: ns}
}

// The error at the timeout names the holder, quotes the rejection of a key, or says that the controller has not responded.
func TestWaitForGrant_TimeoutGivesCause(t *testing.T) {
	for name, c := range map[string]struct {
		locks    string
		response string // the controller's message in the claim
		want     string
	}{
		"held":         {locks: "ledger", response: "waiting for DistLock ledger", want: "within 5s: held by LockClaim/first, acquired "},
		"rejected key": {locks: "ledger,orders.1", response: lockclaim.KeyRejectionMessage("orders.1", "change freeze"), want: "change freeze"},
		"no response":  {locks: "ledger", want: "within 5s: the controller has not responded yet"},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				cluster := withHeldLedger(t)
				o := &acquireOptions{LockFlags: claimant.LockFlags{Wait: 5 * time.Second}}
				claim := o.newClaim(cluster, c.locks)
				fixture.Must(t, cluster.Create(t.Context(), claim))
				if c.response != "" {
					waiting := claim.DeepCopy()
					lockclaim.SetCondition(waiting, metav1.ConditionFalse, v1alpha1.ReasonWaiting, c.response)
					time.AfterFunc(time.Second, func() { fixture.Must(t, cluster.Update(t.Context(), waiting)) })
				}
				inTime, cancel := o.withTimeout(t.Context(), cluster, c.locks)
				defer cancel()
				_, err := o.waitForGrant(t.Context(), inTime, cluster, claim)
				if cli.ExitCode(err) != cli.ExitTimedOut || !strings.Contains(err.Error(), c.want) {
					t.Errorf("got %v with code %d, want a timeout with %q", err, cli.ExitCode(err), c.want)
				}
			})
		})
	}
}
