package backend

import (
	"context"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/memory"
)

// The last waiting request can end just as a renewal of its claim begins. That must not crash the process.
func TestWaitingClaims_LastRequestEndsBeforeRenewal(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		config := &rest.Config{Host: "http://backend.invalid", Transport: memory.New()}
		b, err := New(Config{REST: config, Namespace: memory.Namespace, Now: clock.Now})
		fixture.Must(t, err)
		_, remove := b.Claims.Add("claim", b.Now())
		remove()
		if delay := b.Claims.renewIfDue(t.Context()); delay <= 0 {
			t.Errorf("the next renewal is due after %s", delay)
		}
		fixture.Must(t, b.Close(t.Context()))
	})
}

// A client does not leak a goroutine with each wait.
func TestWaitingClaims_RenewalsEndWithLastRequest(t *testing.T) {
	withIdleBackend(t, func(t *testing.T, b *Backend) {
		_, remove := b.Claims.Add("claim", b.Now())
		remove()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if !b.tasks.wait(ctx) {
			t.Error("the renewals are still running")
		}
	})
}

func withIdleBackend(t *testing.T, test func(*testing.T, *Backend)) {
	t.Helper()
	virtualtime.Run(t, func(t *testing.T) {
		config := &rest.Config{Host: "http://backend.invalid", Transport: memory.New()}
		b, err := New(Config{REST: config, Namespace: memory.Namespace, Now: clock.Now})
		fixture.Must(t, err)
		test(t, b)
		fixture.Must(t, b.Close(t.Context()))
	})
}
