package main

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

const (
	// acquireTimeout is the timeout of an acquisition.
	acquireTimeout = 30 * time.Second
	// shortTimeout is that of the requests that should sometimes give up. It must exceed the time that a lock may stay
	// free, or they could lose a wakeup unnoticed.
	shortTimeout = 15 * time.Second
	// lease applies to multi-lock requests. A single lock uses its own.
	lease = 3 * time.Second
)

// clientAPIs holds the client APIs through which a process acquires locks.
type clientAPIs struct {
	client       *lock.Client
	objects      client.WithWatch
	namespace    string
	name         string   // the worker's name
	activeClaims sync.Map // names of the claims that are in use
}

func newClientAPIs(o options) (*clientAPIs, error) {
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(clientcmd.NewDefaultClientConfigLoadingRules(), nil).ClientConfig()
	if err != nil {
		return nil, err
	}
	w := &clientAPIs{namespace: o.namespace, name: o.name}
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		return nil, err
	}
	if w.objects, err = client.NewWithWatch(config, client.Options{Scheme: scheme}); err != nil {
		return nil, err
	}
	// Wrap only now, because a claim without a lease needs its watch to see the grant.
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return watchBlocker{next, o.silence} })
	if w.client, err = lock.NewClient(config, lock.Namespace(o.namespace), lock.Sessions(o.sessions)); err != nil {
		return nil, err
	}
	return w, nil
}

// wait uses Acquire of package lock.
func (w *clientAPIs) wait(ctx context.Context, r request) (hold, error) {
	h, err := w.client.Acquire(ctx, r.lock, append(r.options(), lock.Wait(acquireTimeout))...)
	return leased{h}, err
}

// try uses TryAcquire of package lock.
func (w *clientAPIs) try(ctx context.Context, r request) (hold, error) {
	h, err := w.client.TryAcquire(ctx, r.lock, r.options()...)
	return leased{h}, err
}

// acquireAll uses AcquireAll of package lock.
func (w *clientAPIs) acquireAll(ctx context.Context, r request) (hold, error) {
	options := []lock.Option{lock.Exclusive(), lock.Lease(lease), lock.Wait(shortTimeout)}
	if r.permits > 0 {
		options[0] = lock.Shared()
	}
	if ahead := history.Ahead(r.lock); ahead > 0 {
		options = append(options, lock.Ahead(ahead), lock.Wait(acquireTimeout)) // one of them at a time is served
	}
	h, err := w.client.AcquireAll(ctx, strings.Split(r.lock, ","), options...)
	return leased{h}, err
}

// localTurns uses Acquire of package lock with LocalTurns.
func (w *clientAPIs) localTurns(ctx context.Context, r request) (hold, error) {
	h, err := w.client.Acquire(ctx, r.lock, lock.LocalTurns(time.Second), lock.Wait(acquireTimeout))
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

func (l leased) validUntil() (until int64, ok bool) {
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
		return history.NoSuchHold
	case err != nil:
		return err.Error()
	}
	return ""
}
