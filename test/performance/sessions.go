package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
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

// heartbeats is the cost of one renewal strategy, and the time until a dead process's locks are free.
type heartbeats struct {
	Name   string
	Label  string
	Median float64
	Max    float64
	step
}

// measureSessions compares sessions with individual renewals.
func measureSessions(ctx context.Context, s *testbed) ([]heartbeats, error) {
	uncontendedClient, err := s.measureHeartbeats(ctx, "each hold is renewed", heldWithoutSession)
	if err != nil {
		return nil, err
	}
	together, err := s.measureHeartbeats(ctx, "with Sessions", manyHeld, lock.Sessions(sessionsLock))
	return []heartbeats{uncontendedClient, together}, err
}

// measureHeartbeats measures the cost of holding locks in several processes, and then kills them.
func (s *testbed) measureHeartbeats(ctx context.Context, label string, locks int, options ...lock.ClientOption) (heartbeats, error) {
	h := heartbeats{Name: "heartbeats-" + strconv.Itoa(locks), Label: label}
	var dead atomic.Bool
	c, err := newHolderGroup(ctx, s, fewHolders, defaultLease, killableTransport(&dead), options...)
	if err != nil {
		return h, err
	}
	defer c.stop(ctx)
	if err := c.holdInSessions(ctx, locks); err != nil {
		return h, err
	}
	if h.step, err = c.renewing(ctx, 4*defaultLease); err != nil {
		return h, err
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
	h.Median, h.Max = ms(median(waits)), ms(slices.Max(waits))
	_, _ = fmt.Fprintf(os.Stderr, "bench: %+v\n", h)
	return h, errors.Join(errs...)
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

func heartbeatTable(all []heartbeats) table {
	t := table{name: "sessions", head: []string{
		"", "locks held", "writes a second", "API server's CPU, ms a second", "controller's CPU, ms a second", "free after a death, median s", "longest, s",
	}}
	for _, h := range all {
		t.rows = append(t.rows, []string{
			h.Label, strconv.Itoa(h.Of), number(h.Writes), number(h.Server), number(h.Controller), number(h.Median / 1000), number(h.Max / 1000),
		})
	}
	return t
}
