package protocol_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// noon is an arbitrary wall time.
var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

const lease = 15 // seconds

// step is one operation on the stored lock, with its expected error and resulting state.
type step struct {
	do   operation
	err  error
	want string
}

// operation reads the lock, decides, and stores the decision.
type operation func(s *server) error

// play runs steps one after the other. The first write replaces version 100 of the lock,
// and each write adds one to the version.
func play(t *testing.T, spec v1alpha1.DistLockSpec, steps ...step) *server {
	t.Helper()
	s := newServer(100, spec)
	for i, st := range steps {
		if err := st.do(s); !errors.Is(err, st.err) {
			t.Fatalf("step %d: error %v, want %v", i+1, err, st.err)
		}
		if got := show(s.lock.Status); got != st.want {
			t.Fatalf("step %d:\n got %s\nwant %s", i+1, got, st.want)
		}
	}
	return s
}

// transition returns an operation that makes one state transition. It checks that the input state is never modified,
// and is returned on an error.
func transition(f func(protocol.State) (protocol.State, error)) operation {
	return func(s *server) error {
		given, same := s.read(), s.read()
		next, err := f(given)
		if !reflect.DeepEqual(given, same) {
			return fmt.Errorf("the input state was modified:\n is  %s\n was %s", show(given.Status), show(same.Status))
		}
		if err != nil {
			if !reflect.DeepEqual(next, same) {
				return fmt.Errorf("the error %w was returned with a changed state: %s", err, show(next.Status))
			}
			return err
		}
		if err := protocol.Validate(given.Spec, given.Status, next.Status); err != nil {
			return fmt.Errorf("%s is no legal write after %s: %w", show(next.Status), show(given.Status), err)
		}
		return s.update(next)
	}
}

func acquire(w v1alpha1.Waiter) operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.Acquire(w, noon) })
}

func renew(owner string, token int64, now time.Time) operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.Renew(owner, token, now) })
}

func revoke(owner string) operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.Revoke(owner, noon) })
}

func release(owner string, token int64, heldFor time.Duration) operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.Release(owner, token, heldFor, noon) })
}

func expire(owner string, token int64, heldFor time.Duration) operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.Expire(owner, token, heldFor, noon) })
}

func open() operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.EndCooldown(), nil })
}

func handOver() operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.HandOver(noon), nil })
}

func decide(o protocol.Observed) operation {
	return transition(func(s protocol.State) (protocol.State, error) {
		next, _ := protocol.Decide(s, o, noon)
		return next, nil
	})
}

// queue stores a queue, as a controller does.
func queue(ws ...v1alpha1.Waiter) operation {
	return func(s *server) error {
		next := s.read()
		next.Status.Queue, next.Status.Waiting = ws, int32(len(ws))
		return s.update(next)
	}
}

func setSpec(change func(*v1alpha1.DistLockSpec)) operation {
	return func(s *server) error {
		spec := *s.lock.Spec.DeepCopy()
		change(&spec)
		s.setSpec(spec)
		return nil
	}
}

// recreate deletes the lock and creates it again.
func recreate() operation {
	return func(s *server) error {
		spec := s.lock.Spec
		s.delete()
		s.create(spec)
		return nil
	}
}

func exclusive(owner string) v1alpha1.Waiter {
	return v1alpha1.Waiter{Owner: owner, Mode: v1alpha1.Exclusive, Permits: 1, LeaseDurationSeconds: new(int32(lease))}
}

func shared(owner string, permits int32) v1alpha1.Waiter {
	return v1alpha1.Waiter{Owner: owner, Mode: v1alpha1.Shared, Permits: permits, LeaseDurationSeconds: new(int32(lease))}
}

// bound returns the request without its lease.
func bound(w v1alpha1.Waiter) v1alpha1.Waiter {
	w.LeaseDurationSeconds = nil
	return w
}

func semaphore(capacity int32) v1alpha1.DistLockSpec {
	return v1alpha1.DistLockSpec{Capacity: &capacity}
}

// show formats a status as one line: the holds with their tokens (= Exclusive, ~ Shared, x permits, ! revoked), then <
// and the queue, then the cooldown.
func show(st v1alpha1.DistLockStatus) string {
	var parts []string
	for _, h := range st.Holders {
		sign, revoked := "=", ""
		if h.Mode == v1alpha1.Shared {
			sign = "~"
		}
		if h.RevokeTime != nil {
			revoked = "!"
		}
		parts = append(parts, h.Owner+sign+fmt.Sprint(h.FencingToken)+formatPermits(h.Permits)+revoked)
	}
	if len(parts) == 0 {
		parts = append(parts, "free")
	}
	if st.ClosedSeconds > 0 {
		parts = append(parts, fmt.Sprintf("closed %ds", st.ClosedSeconds))
	}
	if len(st.Queue) > 0 {
		parts = append(parts, "<")
	}
	for _, w := range st.Queue {
		parts = append(parts, w.Owner+formatPermits(w.Permits))
	}
	return strings.Join(parts, " ")
}

func formatPermits(permits int32) string {
	if permits == 1 {
		return ""
	}
	return fmt.Sprintf("x%d", permits)
}
