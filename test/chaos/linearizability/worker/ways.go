package main

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

const (
	// longestWait is how long a worker waits for its turn.
	longestWait = 30 * time.Second
	// lease is that of several locks. For one lock, the lock says it.
	lease = 3 * time.Second
)

// ways has the ways in which a process gets a lock.
type ways struct {
	client    *lock.Client
	objects   client.WithWatch
	namespace string
	name      string   // the worker's name
	mine      sync.Map // names of the claims that are in use
}

func newWays(o options) (*ways, error) {
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(clientcmd.NewDefaultClientConfigLoadingRules(), nil).ClientConfig()
	if err != nil {
		return nil, err
	}
	w := &ways{namespace: o.namespace, name: o.name}
	if w.objects, err = client.NewWithWatch(config, client.Options{Scheme: env.Scheme()}); err != nil {
		return nil, err
	}
	// Only now: a claim without a lease is granted when its watch says so.
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return silence{next, o.silence} })
	if w.client, err = lock.NewClient(config, lock.Namespace(o.namespace), lock.Sessions(o.sessions)); err != nil {
		return nil, err
	}
	return w, nil
}

// wait uses Acquire of package lock.
func (w *ways) wait(ctx context.Context, r request) (hold, error) {
	h, err := w.client.Acquire(ctx, r.lock, append(r.options(), lock.Wait(longestWait))...)
	return leased{h}, err
}

// try uses TryAcquire of package lock.
func (w *ways) try(ctx context.Context, r request) (hold, error) {
	h, err := w.client.TryAcquire(ctx, r.lock, r.options()...)
	return leased{h}, err
}

// all uses AcquireAll of package lock.
func (w *ways) all(ctx context.Context, r request) (hold, error) {
	options := []lock.Option{lock.Exclusive(), lock.Lease(lease), lock.Wait(longestWait / 3)}
	if r.permits > 0 {
		options[0] = lock.Shared()
	}
	if ahead := history.Ahead(r.lock); ahead > 0 {
		options = append(options, lock.Ahead(ahead), lock.Wait(longestWait)) // one of them at a time is served
	}
	h, err := w.client.AcquireAll(ctx, strings.Split(r.lock, ","), options...)
	return leased{h}, err
}

// inTurns uses Acquire of package lock with LocalTurns.
func (w *ways) inTurns(ctx context.Context, r request) (hold, error) {
	h, err := w.client.Acquire(ctx, r.lock, lock.LocalTurns(time.Second), lock.Wait(longestWait))
	return leased{h}, err
}

func (r request) options() []lock.Option {
	switch {
	case r.work != "":
		return []lock.Option{lock.Once(r.work)}
	case r.permits == 0:
		return []lock.Option{lock.Exclusive()}
	}
	return []lock.Option{lock.Shared(), lock.Permits(r.permits)} // some locks have no capacity
}

// leased is a hold of package lock.
type leased struct{ h *lock.Hold }

func (l leased) token() int64 { return l.h.Token() }

func (l leased) slots() string { return l.h.Slot() }

func (l leased) sure() (until int64, ok bool) {
	now := history.Now() // this must come before the hold is checked
	left := time.Until(l.h.ValidUntil())
	return now + int64(left), l.h.Context().Err() == nil && left > 0
}

func (l leased) release(ctx context.Context, done bool) string {
	release := l.h.Release
	if done {
		release = l.h.Complete
	}
	switch err := release(ctx); {
	case errors.Is(err, lock.ErrNotHeld) && !errors.Is(err, lock.ErrLost): // a hold that was lost locally can still be stored
		return history.Taken
	case err != nil:
		return err.Error()
	}
	return ""
}
