package policy

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	locks "github.com/distlock-dev/distlock/lock"
)

// Hold ownership allows the writes that combine a pod's releases and grants, also beside another pod's waiters.
func TestGuardHolds_BatchesAndTurns_Slow(t *testing.T) {
	ns := guardedNamespace(t)
	startController(t, ns)
	pod := newCaller(t, ns, "a", holder)
	denied := pod.deniedWrites()
	busy, other := pod.program(t), newCaller(t, ns, "b", holder).program(t)
	for _, c := range []struct {
		name    string
		spec    v1alpha1.DistLockSpec
		permits int32
	}{
		{"mutex", v1alpha1.DistLockSpec{}, 1},
		{"slots", v1alpha1.DistLockSpec{Slots: []string{"red", "green", "blue"}}, 3},
		{"free-permits", v1alpha1.DistLockSpec{Capacity: new(int32(100))}, 100},
	} {
		c.spec.LeaseDurationSeconds = 600
		fixture.Must(t, admin.Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: c.name}, Spec: c.spec}))
		var inside atomic.Int32
		var callers errgroup.Group
		section := func(ctx context.Context, h *locks.Hold) error {
			defer inside.Add(-1)
			if inside.Add(1) > c.permits {
				return errors.New("too many holders")
			}
			return h.Check(ctx)
		}
		call := func(p *locks.Client, times int) {
			callers.Go(func() (err error) {
				for i := 0; i < times && err == nil; i++ {
					err = p.Do(t.Context(), c.name, section, locks.Reason("batch"))
				}
				return err
			})
		}
		for range 5 {
			call(busy, 6)
		}
		call(other, 2)
		fixture.Must(t, callers.Wait())
		if len(denied) > 0 {
			t.Fatalf("%s: a write was denied", c.name)
		}
	}
}
