package lock_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// createHeldKey creates a key that another client holds, in place of the controller.
func createHeldKey(t *testing.T, parent *v1alpha1.DistLock, name string) {
	t.Helper()
	key := protocol.LockForKey(parent, name)
	fixture.Must(t, admin.Create(t.Context(), key))
	s, err := protocol.StateOf(key)
	fixture.Must(t, err)
	s, err = s.Grant(protocol.NewWaiter(key.Spec, "other", nil, nil, new(int32(3600)), nil), time.Now())
	fixture.Must(t, err)
	key.Status = s.Status
	fixture.Must(t, admin.Status().Update(t.Context(), key))
}

// A timeout quotes the rejection in the claim only while the key is missing, and matches what it would without the quote.
func TestPerKey_RejectionInTimeout(t *testing.T) {
	t.Parallel()
	const rejection = "the label team is required"
	for name, c := range map[string]struct {
		locks         []string
		created       string // after the rejection
		want, wantNot error
		wantQuote     bool
	}{
		"missing":                 {locks: []string{"orders.1"}, want: lock.ErrNotMade, wantNot: lock.ErrBusy, wantQuote: true},
		"other key answered":      {locks: []string{"orders.1"}, created: "orders.2", want: lock.ErrBusy, wantNot: lock.ErrNotMade, wantQuote: true},
		"created":                 {locks: []string{"orders.1"}, created: "orders.1", want: lock.ErrHeld, wantNot: lock.ErrNotMade},
		"multi-lock, two missing": {locks: []string{"orders.1", "orders.3"}, want: lock.ErrNotMade, wantNot: lock.ErrBusy, wantQuote: true},
		"multi-lock, created":     {locks: []string{"orders.1", "orders.3"}, created: "orders.1", want: lock.ErrHeld, wantNot: lock.ErrNotMade},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onVirtualTime(t, func(t *testing.T, ns string) {
				parent := lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
				p := newProgram(t, ns)
				result, other := make(chan error, 1), make(chan error, 1)
				go func() {
					_, err := p.AcquireAll(t.Context(), c.locks, lock.Wait(30*time.Second))
					result <- err
				}()
				<-time.After(time.Second)
				var claims v1alpha1.LockClaimList
				fixture.Must(t, admin.List(t.Context(), &claims, client.InNamespace(ns)))
				claim := &claims.Items[0]
				lockclaim.SetCondition(claim, metav1.ConditionFalse, v1alpha1.ReasonLockNotFound, lockclaim.KeyRejectionMessage("orders.1", rejection))
				fixture.Must(t, admin.Status().Update(t.Context(), claim))
				go func() {
					_, err := p.Acquire(t.Context(), "orders.2", lock.Wait(25*time.Second))
					other <- err
				}()
				<-time.After(5 * time.Second)
				if c.created != "" {
					createHeldKey(t, parent, c.created)
				}
				if err := <-other; err == nil || strings.Contains(err.Error(), rejection) {
					t.Errorf("the request for another key: %v", err)
				}
				err := <-result
				if !errors.Is(err, c.want) || errors.Is(err, c.wantNot) || strings.Contains(err.Error(), rejection) != c.wantQuote {
					t.Errorf("got %v", err)
				}
			})
		})
	}
}
