// Package observe reads and follows the holders of a lock without acquiring it.
package observe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// pollInterval bounds how long a change that the watch has missed stays unreported.
const pollInterval = 15 * time.Second

// Read returns a lock from a live read, or a free lock in place of a per-key lock that does not exist.
func Read(ctx context.Context, b *backend.Backend, name string) (*v1alpha1.DistLock, error) {
	ctx, done, err := b.Begin(ctx, 0)
	if err != nil {
		return nil, err
	}
	defer done()
	found, err := b.View(name).Read(ctx, b.Now())
	if parent := protocol.ParentOf(name); apierrors.IsNotFound(err) && parent != "" {
		if found, err = b.View(parent).Read(ctx, b.Now()); err == nil {
			if protocol.LockForKey(found.Lock, name) != nil {
				return &v1alpha1.DistLock{}, nil
			}
			return nil, lockerr.NoLock(b.Namespace, name)
		}
	}
	switch {
	case err == nil:
		return found.Lock, nil
	case apierrors.IsNotFound(err):
		return nil, lockerr.NoLock(b.Namespace, name)
	case b.Open.Err() != nil:
		return nil, lockerr.ErrClosed
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return nil, fmt.Errorf("reading DistLock %s: %w: %w", protocol.PrintableName(name), b.Requests.WhyLate(), ctx.Err())
	}
	return nil, cmp.Or(ctx.Err(), retry.Classify(err))
}

// Follow reports a lock's status, in order and possibly unchanged, until report returns false or an error
// is permanent. Close does not wait for report.
func Follow(ctx context.Context, b *backend.Backend, name string, report func(v1alpha1.DistLockStatus) bool) error {
	following, cancel := retry.Either(ctx, b.Open)
	defer cancel()
	for loop := retry.NewLoop(); ; {
		stopped, err := watch(following, b, name, report)
		switch {
		case stopped:
			return nil
		case b.Open.Err() != nil:
			return lockerr.ErrClosed
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, lockerr.ErrNoLock), loop.Permanent(err, b.Now().Mono):
			return err
		}
		retry.Sleep(following, loop.Delay(err))
	}
}

// watch follows a lock until report stops it, the watch ends, or a request fails.
func watch(ctx context.Context, b *backend.Backend, name string, report func(v1alpha1.DistLockStatus) bool) (stopped bool, _ error) {
	sub, err := b.Watches.Subscribe(ctx, name, v1alpha1.Waiter{Mode: v1alpha1.Shared}) // that mode sees every change
	if err != nil {
		return false, err
	}
	defer sub.Close()
	for {
		newest, err := Read(ctx, b, name)
		if err != nil {
			return false, err
		}
		for poll := time.After(pollInterval); newest != nil; {
			if !report(newest.Status) {
				return true, nil
			}
			select {
			case lock, ok := <-sub.Versions():
				if !ok {
					return false, nil
				}
				if !view.IsOlder(lock, newest) {
					newest = lock
				}
			case <-poll:
				newest = nil
			case <-ctx.Done():
				return false, ctx.Err()
			}
		}
	}
}
