package policy

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/leftover"
	golock "github.com/distlock-dev/distlock/lock" // this package has a variable named lock
)

// losingTransport loses every race for a lock, so only the controller can store its client's changes.
type losingTransport struct {
	next    http.RoundTripper
	rival   func() error  // writes to the lock
	patches *atomic.Int64 // that state a release
}

func (l losingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodPatch {
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return nil, err
		}
		req.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte(v1alpha1.ReleasedTokenAnnotation)) {
			l.patches.Add(1)
		}
	}
	if req.Method == http.MethodPut {
		if err := l.rival(); err != nil {
			return nil, err
		}
	}
	return l.next.RoundTrip(req)
}

// Under hold ownership, a pod acquires and releases a busy lock's slot through its claim.
func TestGuardClaims_ClientOfBusyLock(t *testing.T) {
	ns := guardedNamespace(t)
	me := newCaller(t, ns, "me", holder)
	startController(t, ns)
	const bystanders = 4 // a lock with fewer holders is never busy
	slots := stored(t, ns, v1alpha1.DistLockSpec{Slots: strings.Fields("a b c d e f"), LeaseDurationSeconds: 600}, nil, nil)
	var holds leftover.Holds
	others, err := golock.NewClient(adminConfig, golock.Namespace(ns), holds.Track())
	fixture.Must(t, err)
	defer func() { fixture.Must(t, holds.Close(t.Context(), others)) }()
	for range bystanders {
		_, err := others.Acquire(t.Context(), slots.Name)
		fixture.Must(t, err)
	}
	var patches atomic.Int64
	rival := func() error {
		return others.Do(t.Context(), slots.Name, func(context.Context, *golock.Hold) error { return nil })
	}
	me.config.Wrap(func(next http.RoundTripper) http.RoundTripper { return losingTransport{next, rival, &patches} })
	locks := me.program(t)

	var slot string
	fixture.Must(t, locks.Do(t.Context(), slots.Name, func(_ context.Context, h *golock.Hold) error {
		slot = h.Slot()
		return nil
	}, golock.Wait(fixture.Timeout)))
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(slots), slots))
	if slot == "" || patches.Load() != 1 || len(slots.Status.Holders) != bystanders {
		t.Errorf("slot %q, %d patches, and then holders %v", slot, patches.Load(), slots.Status.Holders)
	}
}
