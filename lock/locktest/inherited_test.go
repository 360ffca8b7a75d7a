package locktest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// grantedTogether returns two holds on the slots of lock a that share a token, and sets the environment of the second.
func grantedTogether(t *testing.T, s *locktest.Server) (holds [2]*lock.Hold) {
	t.Helper()
	s.Apply("a", v1alpha1.DistLockSpec{Slots: []string{"red", "green"}})
	writer := s.Hold("a", lock.Exclusive())
	var granted [2]<-chan error
	for i := range holds {
		granted[i] = background(func() (err error) {
			holds[i], err = s.Client().Acquire(t.Context(), "a")
			return err
		})
		advance(time.Second)
	}
	fixture.Must(t, writer.Release(t.Context()))
	fixture.Must(t, <-granted[0])
	fixture.Must(t, <-granted[1])
	if holds[0].Token() != holds[1].Token() {
		t.Fatal("the holds have different tokens")
	}
	t.Setenv(v1alpha1.LockNameEnv, "default/a")
	t.Setenv(v1alpha1.TokenEnv, fmt.Sprint(holds[1].Token()))
	t.Setenv(v1alpha1.SlotEnv, holds[1].Slot())
	return holds
}

// A Job that shares its token uses its own slot, and continues when the other Job ends.
func TestInherited_SharedToken(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		holds := grantedTogether(t, s)
		inner, err := s.Client().Acquire(t.Context(), "a", lock.Reentrant())
		fixture.Must(t, err)
		if inner.Slot() != holds[1].Slot() {
			t.Errorf("got the slot %q, want %q", inner.Slot(), holds[1].Slot())
		}
		fixture.Must(t, holds[0].Release(t.Context()))
		fixture.Must(t, inner.Check(t.Context()))
	})
}

// A command whose environment names its owner stops with that hold, although another one has the same token.
func TestInherited_NamedOwnerEnds(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		own := grantedTogether(t, s)[1]
		t.Setenv("DISTLOCK_HOLD_SCOPES", fmt.Sprintf("default/a=%d=%s", own.Token(), enclosing.Owner(s.Status("a").Holders[1].Owner)))
		inner, err := s.Client().Acquire(t.Context(), "a", lock.Reentrant())
		fixture.Must(t, err)
		fixture.Must(t, own.Release(t.Context()))
		wantIs(t, inner.Check(t.Context()), lock.ErrLost)
	})
}

// Neither the revocation of another hold with the same token, nor a hand-written slot without a holder, stops a Job.
func TestInherited_OtherEntriesAreEdited(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		grantedTogether(t, s)
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			response, err := next.RoundTrip(req)
			fixture.Must(t, err)
			var l v1alpha1.DistLock
			fixture.Must(t, json.NewDecoder(response.Body).Decode(&l))
			l.Status.Slots[0].Owner = "gone"
			l.Status.Holders[1].RevokeTime = new(metav1.NowMicro())
			edited, err := json.Marshal(l)
			response.Body = io.NopCloser(bytes.NewReader(edited))
			return response, err
		})
		inner, err := c.Acquire(t.Context(), "a", lock.Reentrant())
		fixture.Must(t, err)
		fixture.Must(t, inner.Check(t.Context()))
	})
}

// An inherited hold lasts exactly as long as the stored hold that it has reentered.
func TestInherited_EndsWithItsHold(t *testing.T) {
	simulate(t, "the lock is deleted", func(t *testing.T, s *locktest.Server) {
		inner := startWaiter(t.Context(), s.Client(), "a", under("a", s.Hold("a").Token()), lock.Reentrant()).granted(t)
		fixture.Must(t, inner.Check(t.Context()))
		s.Delete("a")
		wantIs(t, inner.Check(t.Context()), lock.ErrLost)
	})
	simulate(t, "its Job is granted the lock again", func(t *testing.T, s *locktest.Server) {
		inner := startWaiter(t.Context(), s.Client(), "a", under("a", s.Hold("a").Token()), lock.Reentrant()).granted(t)
		grantAgain(t, s)
		wantIs(t, inner.Check(t.Context()), lock.ErrLost)
	})
}
