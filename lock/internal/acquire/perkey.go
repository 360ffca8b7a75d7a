package acquire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/overload"
)

// This file lets a request wait for a lock that does not exist yet. The controller creates a per-key lock, or "key", from its
// "parent" lock when it sees a claim for that key. So when a read finds no lock, the request checks that the parent allows
// the key, and decides on a prediction of the future lock. It then creates a claim, even if it is a try-lock. Without this,
// the first request for each key would fail with ErrNoLock.
//
// overload.NewKeys limits how many keys a client has created at a time. A single-lock request needs a "pass" from it
// before it creates its claim.

// missesBeforeCheck is how many reads must find no lock before a request also reads its claim and the parent, in case
// the controller has rejected the key. Those reads would slow a controller that is merely busy.
const missesBeforeCheck = 3

// creation is the wait for the controller to create a per-key lock and grant it. The watch delivers
// a grant to this client. Polling detects a grant to another client, and a rejection.
type creation struct {
	pass   *overload.Pass // nil until the request is about to create its claim
	delays wait.Backoff
	misses int // reads that did not find the lock
}

// newKeys returns the client's requests for new keys of the same parent.
func (s *single) newKeys() *overload.NewKeys {
	return s.request.backend.NewKeys(protocol.ParentOf(s.view.Name))
}

// followsRequestForNewKey reports whether an earlier request of this client is waiting to have the key created. A
// later one must not pass it (rule: order).
func (s *single) followsRequestForNewKey() bool {
	return protocol.ParentOf(s.view.Name) != "" && s.newKeys().IsAwaited(s.view.Name)
}

// trackCreation lets a request wait for a missing lock if the controller creates that on demand. It
// returns any other outcome of an attempt unchanged.
func (s *single) trackCreation(ctx context.Context, o outcome) outcome {
	if o.state == granted || errors.Is(o.err, lockerr.ErrHeld) || errors.Is(o.err, lockerr.ErrNested) {
		s.endCreation(true)
	}
	if !errors.Is(o.err, lockerr.ErrNoLock) {
		return o
	}
	if s.creation == nil {
		s.creation = &creation{delays: wait.Backoff{Duration: 100 * time.Millisecond, Factor: 2, Jitter: 0.3, Steps: 5}}
	}
	s.creation.misses++
	overdue := s.creation.misses > missesBeforeCheck
	o = s.expectKey(ctx, o.err, !overdue)
	if overdue && s.request.claim != nil && o.canWait() {
		err := s.request.refreshClaim(ctx)
		if errors.Is(err, lockerr.ErrTooManyKeys) && s.creation.pass != nil {
			s.creation.pass.Reject(err)
		}
		if err != nil {
			return outcomeOf(err)
		}
		s.request.progress.BlockedBy(s.whyMissing(lockerr.NotMade(s.view.Name)))
	}
	return o
}

// whyMissing returns the error for a key that a read has just found missing. That is cause, but with the rejection of the
// key as its message if the claim quotes one.
func (t *target) whyMissing(cause error) error {
	if rejection := lockclaim.KeyRejection(t.request.claim, t.view.Name); rejection != "" {
		return lockerr.KeyRejected(t.view.Name, rejection, cause)
	}
	return cause
}

// awaitCreationPass waits until the client may have another key created. It returns at once for an existing lock.
func (s *single) awaitCreationPass(ctx context.Context) error {
	if s.creation == nil {
		return nil
	}
	s.creation.pass = s.newKeys().Join(s.view.Name, s.request.deadline(ctx))
	if !retry.Await(ctx, s.creation.pass.MayQueue()) {
		return ctx.Err()
	}
	return nil
}

// explainCreation blames a timeout on other requests, or on a limit, if the controller has handled their keys meanwhile.
func (s *single) explainCreation(ctx context.Context, began time.Time) {
	if ctx.Err() == nil || s.creation == nil {
		return
	}
	if answered, rejection := s.newKeys().AnswerSince(began); answered {
		delayed := fmt.Errorf("creating DistLock %s: %w", protocol.PrintableName(s.view.Name), cmp.Or(rejection, lockerr.ErrBusy))
		s.request.progress.BlockedBy(s.whyMissing(delayed))
	}
}

// endCreation makes room for another new key. created means that this one exists.
func (s *single) endCreation(created bool) {
	if s.creation != nil && s.creation.pass != nil {
		s.creation.pass.Leave(created)
	}
	s.creation = nil
}

// awaitNewKey is the only wait of a try-lock.
func (s *single) awaitNewKey(ctx context.Context) outcome {
	r := s.request
	bounded, cancel := context.WithTimeout(ctx, protocol.Soonest(r.options.Wait, retry.RequestTimeout))
	defer cancel()
	o := s.waitInQueue(bounded, time.Now())
	if o.err != nil && ctx.Err() == nil {
		o.err = r.progress.Explain(bounded, r.backend, s.view.Name, o.err)
	}
	return o
}

// expectKey handles a lock that does not exist. If it is a per-key lock that can serve the request,
// expectKey sets t.seen to the lock that the controller will create, and the request can wait. A cached parent
// can only confirm a request, never fail it.
func (t *target) expectKey(ctx context.Context, missing error, useCache bool) outcome {
	r, name := t.request, protocol.ParentOf(t.view.Name)
	if name == "" {
		return outcomeOf(missing)
	}
	parent := r.backend.View(name)
	if cached := parent.Latest(); useCache && cached != nil {
		if o := t.predictKey(ctx, cached, missing); o.state == pending {
			return o
		}
	}
	read, err := (&target{request: r, view: parent}).read(ctx, t.now())
	switch {
	case errors.Is(err, lockerr.ErrNoLock):
		return outcomeOf(missing)
	case retry.Rejected(err):
		return outcomeOf(fmt.Errorf("%w; the parent cannot be read: %w", missing, err))
	case err != nil:
		return outcomeOf(err)
	}
	return t.predictKey(ctx, read.Lock, missing)
}

func (t *target) predictKey(ctx context.Context, parent *v1alpha1.DistLock, missing error) outcome {
	future := protocol.LockForKey(parent, t.view.Name)
	if future == nil {
		return outcomeOf(missing)
	}
	future.ResourceVersion = "1" // older than any stored version
	if t.seen == nil {
		t.seen = future
	}
	t.request.progress.BlockedBy(t.whyMissing(lockerr.NotMade(t.view.Name)))
	return t.report(ctx, future, t.decide(future).denied)
}
