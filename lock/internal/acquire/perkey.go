package acquire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
)

// creation is the wait for the controller to create a per-key lock and grant it. The watch delivers
// a grant to this client. Polling detects a grant to another client, and a rejection.
type creation struct {
	delays wait.Backoff
	misses int // reads that did not find the lock
}

// trackCreation turns ErrNoLock into errPending if the controller creates the lock on demand. It
// returns any other outcome of an attempt unchanged.
func (s *single) trackCreation(ctx context.Context, outcome error) error {
	if errors.Is(outcome, lockerr.ErrHeld) {
		s.creation = nil
	}
	if !errors.Is(outcome, lockerr.ErrNoLock) {
		return outcome
	}
	if s.creation == nil {
		s.creation = &creation{delays: wait.Backoff{Duration: 100 * time.Millisecond, Factor: 2, Jitter: 0.3, Steps: 5}}
	}
	s.creation.misses++
	overdue := s.creation.misses > 2
	outcome = s.expectKey(ctx, outcome, !overdue)
	if overdue && s.request.claim != nil && mustWait(outcome) {
		return cmp.Or(s.request.refreshClaim(ctx), outcome)
	}
	return outcome
}

// expectKey handles a lock that does not exist. If it is a per-key lock that can serve the request,
// expectKey sets t.seen to the lock that the controller will create, and returns errPending or
// ErrHeld. A cached parent can only confirm a request, never fail it.
func (t *target) expectKey(ctx context.Context, missing error, useCache bool) error {
	r, name := t.request, protocol.ParentOf(t.view.Name)
	if name == "" {
		return missing
	}
	parent := r.backend.View(name)
	if cached := parent.Latest(); useCache && cached != nil && errors.Is(t.predictKey(ctx, cached, missing), errPending) {
		return errPending
	}
	read, err := (&target{request: r, view: parent}).read(ctx, t.now())
	switch {
	case errors.Is(err, lockerr.ErrNoLock):
		return missing
	case retry.Rejected(err):
		return fmt.Errorf("%w; the parent cannot be read: %w", missing, err)
	case err != nil:
		return err
	}
	return t.predictKey(ctx, read.Lock, missing)
}

func (t *target) predictKey(ctx context.Context, parent *v1alpha1.DistLock, missing error) error {
	future := protocol.LockForKey(parent, t.view.Name)
	if future == nil {
		return missing
	}
	future.ResourceVersion = "1" // older than any stored version
	if t.seen == nil {
		t.seen = future
	}
	t.request.progress.BlockedBy(lockerr.NotMade(t.view.Name))
	return t.report(ctx, future, t.decide(future).denied)
}
