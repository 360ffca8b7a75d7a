package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/transport"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
)

const (
	// sessionsLock is the parent lock of the sessions.
	sessionsLock = "sessions"
	// heldWithoutSession is the number of individually renewed locks, for comparison. More would saturate the machine.
	heldWithoutSession = 1000
)

// measureSessions compares sessions with individual renewals.
func measureSessions(ctx context.Context, s *testbed) ([]measure, error) {
	alone, err := s.measureHeartbeats(ctx, "holds, renewed individually", heldWithoutSession)
	if err != nil {
		return nil, err
	}
	together, err := s.measureHeartbeats(ctx, "holds in sessions", manyHeld, lock.Sessions(sessionsLock))
	return append(alone, together...), err
}

// measureHeartbeats measures the cost of holding locks in several processes, and then kills them.
func (s *testbed) measureHeartbeats(ctx context.Context, label string, locks int, options ...lock.ClientOption) ([]measure, error) {
	var dead atomic.Bool
	c, err := newHolderGroup(ctx, s, fewHolders, defaultLease, killableTransport(&dead), options...)
	if err != nil {
		return nil, err
	}
	defer c.stop(ctx)
	if err := c.holdInSessions(ctx, locks); err != nil {
		return nil, err
	}
	cost, err := c.renewing(ctx, 4*defaultLease)
	if err != nil {
		return nil, err
	}
	waits := make([]time.Duration, fewHolders) // for a lock of each process
	errs := make([]error, fewHolders)
	var all sync.WaitGroup
	dead.Store(true)
	died := time.Now()
	for i := range waits {
		all.Go(func() {
			_, errs[i] = c.probeClient.Acquire(ctx, numberedLock(i))
			waits[i] = time.Since(died)
		})
	}
	all.Wait()
	name := fmt.Sprint("heartbeats-", locks)
	free := measure{name + "-free", fmt.Sprintf("%d %s: all free after a crash", locks, label), slices.Max(waits).Seconds(), "s"}
	return append(cost.perSecond(name, label), free), errors.Join(errs...)
}

// holdInSessions is like hold, with optional sessions. It returns once each hold has been renewed.
func (c *holderGroup) holdInSessions(ctx context.Context, locks int) error {
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: c.namespace, Name: sessionsLock}, Spec: v1alpha1.DistLockSpec{PerKey: true}}
	if err := c.Client().Create(ctx, l); err != nil {
		return err
	}
	err := c.hold(ctx, locks)
	pause(ctx, defaultLease)
	return err
}

// killableTransport drops all requests of a process once it is marked as dead.
func killableTransport(dead *atomic.Bool) transport.WrapperFunc {
	return func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(req *http.Request) (*http.Response, error) {
			if dead.Load() {
				<-req.Context().Done()
				return nil, req.Context().Err()
			}
			return next.RoundTrip(req)
		})
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

// RoundTrip implements http.RoundTripper.
func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }
