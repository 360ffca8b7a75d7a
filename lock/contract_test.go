package lock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// testCluster is what the contract needs of locktest.Server and of a real control plane.
type testCluster interface {
	Apply(name string, spec v1alpha1.DistLockSpec)
	Client(opts ...lock.ClientOption) *lock.Client
	Status(name string) v1alpha1.DistLockStatus
	Revoke(name string)
	Expire(name string)
	Partition(c *lock.Client) func()
}

type realCluster struct {
	t        *testing.T
	ns       string
	programs map[*lock.Client]*program
}

func (c realCluster) Apply(name string, spec v1alpha1.DistLockSpec) { lockIn(c.t, c.ns, name, spec) }
func (c realCluster) Status(name string) v1alpha1.DistLockStatus {
	return read(c.t, keyed(c.ns, name)).Status
}
func (c realCluster) Revoke(name string) { revoke(c.t, keyed(c.ns, name)) }
func (c realCluster) Expire(name string) { takeAway(c.t, keyed(c.ns, name)) }

func (c realCluster) Client(opts ...lock.ClientOption) *lock.Client {
	p := newProgramOf(c.t, c.ns, opts)
	c.programs[p.Client] = p
	return p.Client
}

func (c realCluster) Partition(client *lock.Client) func() {
	c.programs[client].behave(cut(false))
	return func() { c.programs[client].behave(nil) }
}

// The in-memory cluster and a real one satisfy the same contract.
func TestContract_InMemoryAndRealCluster(t *testing.T) {
	t.Parallel()
	for name, test := range contract {
		run := func(t *testing.T, c testCluster) {
			c.Apply("a", v1alpha1.DistLockSpec{Remember: 5})
			c.Apply("keys", v1alpha1.DistLockSpec{PerKey: true})
			test(t, c)
		}
		t.Run(name+"/memory", func(t *testing.T) { virtualtime.Run(t, func(t *testing.T) { run(t, locktest.New(t)) }) })
		t.Run(name+"/real", func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			startController(t, ns)
			run(t, realCluster{t, ns, map[*lock.Client]*program{}})
		})
	}
}

func holdOn(t *testing.T, c *lock.Client, names string, opts ...lock.Option) *lock.Hold {
	t.Helper()
	h, err := c.AcquireAll(t.Context(), strings.Split(names, ","), append(opts, lock.Wait(waitTimeout))...)
	fixture.Must(t, err)
	return h
}

func nothing(context.Context, *lock.Hold) error { return nil }

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

var contract = map[string]func(*testing.T, testCluster){
	"waiters are served by priority and then in order": func(t *testing.T, c testCluster) {
		first, served := holdOn(t, c.Client(), "a"), make(chan int, 3)
		for i, ahead := range []time.Duration{0, 0, time.Hour} {
			client := c.Client()
			go func() {
				_ = client.Do(t.Context(), "a", func(context.Context, *lock.Hold) error { served <- i; return nil }, lock.Ahead(ahead))
			}()
			fixture.Until(t, "queued", func() bool { return len(c.Status("a").Queue) == i+1 })
		}
		fixture.Must(t, first.Release(t.Context()))
		wantEqual(t, "order", [3]int{<-served, <-served, <-served}, [3]int{2, 0, 1})
	},
	"a parent is not granted": func(t *testing.T, c testCluster) {
		for _, names := range [][]string{{"keys"}, {"a", "keys"}} {
			_, err := c.Client().AcquireAll(t.Context(), names)
			wantIs(t, err, lock.ErrInvalid)
			wantEqual(t, "the error names lock.Key", strings.Contains(err.Error(), "lock.Key"), true)
		}
	},
	"any string is a key and a typo is not": func(t *testing.T, c testCluster) {
		p, q := c.Client(), c.Client()
		for _, key := range []string{"pi_3MtwBw", "pi_3mtwbw", "a.b,c@example.com", "", strings.Repeat("ü", 500)} {
			h := holdOn(t, p, lock.Key("keys", key))
			_, err := q.TryAcquire(t.Context(), lock.Key("keys", key))
			wantHeldBy(t, err, h)
		}
		wantIs(t, p.Do(t.Context(), lock.Key("typo", "1"), nothing), lock.ErrNoLock)
	},
	"a semaphore has distinct slots but one leader": func(t *testing.T, c testCluster) {
		c.Apply("pool", v1alpha1.DistLockSpec{Slots: []string{"x", "y", "z"}})
		p := c.Client()
		fixture.Must(t, c.Client().Lead(t.Context(), "pool", func(context.Context, *lock.Hold) error {
			wantIs(t, p.Lead(t.Context(), "pool", nothing, lock.Wait(time.Second)), context.DeadlineExceeded)
			return nil
		}))
		slots := holdOn(t, p, "pool").Slot() + "," + holdOn(t, p, "pool", lock.Permits(2)).Slot()
		wantEqual(t, "slots", sets.New(strings.Split(slots, ",")...).Len(), 3)
	},
	"run-once success is recorded or an error": func(t *testing.T, c testCluster) {
		p, once := c.Client(), lock.Once("charge")
		wantIs(t, p.Do(t.Context(), "a", func(ctx context.Context, h *lock.Hold) error { return h.Release(ctx) }, once), lock.ErrNotRecorded)
		h := holdOn(t, p, "a", once)
		releaseOnCancel(h)
		fixture.Must(t, p.Close(t.Context()))
		wantIs(t, h.Complete(t.Context()), lock.ErrNotRecorded)
		wantIs(t, p.Do(t.Context(), "a", nothing), lock.ErrClosed)
		p = c.Client()
		fixture.Must(t, p.Do(t.Context(), "a", func(ctx context.Context, h *lock.Hold) error { return h.Complete(ctx) }, once))
		_, err := p.Acquire(t.Context(), "a", once)
		wantIs(t, err, lock.ErrAlreadyDone)
	},
	"a revoked hold keeps the lock and an expired one does not": func(t *testing.T, c testCluster) {
		p := c.Client()
		h := holdOn(t, p, "a", lock.Lease(time.Hour))
		c.Revoke("a")
		wantIs(t, h.Check(t.Context()), lock.ErrRevoked)
		_, err := p.TryAcquire(t.Context(), "a")
		wantHeldBy(t, err, h)
		fixture.Must(t, h.Release(t.Context()))
		h = holdOn(t, p, "a")
		c.Expire("a")
		wantIs(t, h.Check(t.Context()), lock.ErrLost)
		wantEqual(t, "still valid", time.Until(h.ValidUntil()) > 0, false)
		wantEqual(t, "greater token", holdOn(t, p, "a").Token() > h.Token(), true)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	},
	"a partitioned holder stops before its successor starts": func(t *testing.T, c testCluster) {
		p := c.Client()
		h := holdOn(t, p, "a", lock.Lease(3*time.Second))
		restore := c.Partition(p)
		wantIs(t, p.Do(t.Context(), "a", nothing), lock.ErrUnavailable)
		holdOn(t, c.Client(), "a")
		wantIs(t, context.Cause(h.Context()), lock.ErrLost)
		restore()
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	},
	"eight locks with the longest names are acquired together": func(t *testing.T, c testCluster) {
		var names []string
		for i := range 9 {
			names = append(names, fmt.Sprintf("keys.%0248d", i))
		}
		p := c.Client()
		_, err := p.AcquireAll(t.Context(), names)
		wantIs(t, err, lock.ErrInvalid)
		h := holdOn(t, p, strings.Join(names[:8], ","))
		fixture.Until(t, "the locks are read within the wait", func() bool {
			_, err = p.AcquireAll(t.Context(), names[7:], lock.Wait(2*time.Second))
			return !errors.Is(err, lockerr.ErrNoResponse)
		})
		wantHeldBy(t, err, h)
	},
	"Close releases with a canceled context": func(t *testing.T, c testCluster) {
		p := c.Client()
		releaseOnCancel(holdOn(t, p, "a"))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		fixture.Must(t, p.Close(ctx))
		wantEqual(t, "holders", len(c.Status("a").Holders), 0)
	},
	"a panic in OnWait leaves the queue": func(t *testing.T, c testCluster) {
		h, p := holdOn(t, c.Client(), "a"), c.Client()
		func() {
			defer func() { wantEqual(t, "panic", recover(), "bug") }()
			_ = p.Do(t.Context(), "a", nothing, lock.Lease(time.Hour), lock.OnWait(func(lock.Waiting) { panic("bug") }))
		}()
		fixture.Must(t, h.Release(t.Context()))
		holdOn(t, c.Client(), "a")
	},
}
