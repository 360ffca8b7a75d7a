package handoff

import (
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/memory"
)

// If a revocation arrives just as a turn finishes, the next caller waits for a new hold instead of getting the revoked one.
func TestQueue_RevokedAsTurnFinishes(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		cluster := memory.New()
		cluster.Apply("a", v1alpha1.DistLockSpec{})
		config := &rest.Config{Host: "http://handoff.invalid", Transport: cluster}
		b, err := backend.New(backend.Config{REST: config, Namespace: memory.Namespace, Now: clock.Now})
		fixture.Must(t, err)
		l, err := acquire.One(t.Context(), b, "a", acquire.Options{}, &acquire.Progress{})
		fixture.Must(t, err)
		q := &queue{Queues: New(b), key: key{lock: "a", slice: time.Minute}}
		_ = l.Hold.End(lockerr.ErrRevoked)
		if q.canContinue(l, &l.Acquired) {
			t.Error("another turn starts under the revoked hold")
		}
		fixture.Must(t, b.Close(t.Context()))
	})
}
