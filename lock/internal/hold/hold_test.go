package hold

import (
	"context"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock/internal/clock"
)

const leaseTime = 10 * time.Second

// renewed is a Backing whose renewals keep succeeding.
type renewed struct{}

func (renewed) Remaining() time.Duration      { return leaseTime }
func (renewed) Verify(context.Context) error  { return nil }
func (renewed) Release(context.Context) error { return nil }
func (renewed) Parts() []*Hold                { return nil }

// After its end, a hold is valid only for as long as it still excludes others. No renewal extends that.
func TestHold_ValidityAfterEnd(t *testing.T) {
	for name, c := range map[string]struct {
		cause     error
		suspended time.Duration
		want      time.Duration // a second after the end
	}{
		"lost":                  {cause: lockerr.ErrLost, want: -time.Second},
		"revoked":               {cause: lockerr.ErrRevoked, want: leaseTime - time.Second},
		"abandoned":             {cause: ErrAbandoned, want: leaseTime - time.Second},
		"revoked and suspended": {cause: lockerr.ErrRevoked, suspended: time.Minute, want: leaseTime - time.Second - time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				var suspended time.Duration
				began := time.Now()
				now := func() clock.Instant { return clock.Instant{Mono: time.Since(began), Wall: time.Now().Add(suspended)} }
				h := New(t.Context(), Grant{Name: "a"}, renewed{}, now)
				_ = h.End(c.cause)
				<-time.After(time.Second)
				suspended = c.suspended
				if got := time.Until(h.ValidUntil()); got != c.want {
					t.Errorf("the hold is valid for %s, want %s", got, c.want)
				}
			})
		})
	}
}

// A multi-lock holder is told to stop even if one lock was lost before the hold was assembled.
func TestGroup_PartAlreadyLost(t *testing.T) {
	a := New(t.Context(), Grant{Name: "a"}, renewed{}, clock.Now)
	b := New(t.Context(), Grant{Name: "b"}, renewed{}, clock.Now)
	_ = b.End(lockerr.ErrLost)
	select {
	case <-Group(t.Context(), []*Hold{a, b}).Lost():
	default:
		t.Error("the holder keeps working")
	}
}
