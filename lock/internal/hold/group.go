package hold

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"
)

// Group combines holds that have the same token. When any of them ends, all do (rule: all or none). An
// interruption of one interrupts the group.
func Group(ctx context.Context, parts []*Hold) *Hold {
	var names, slots []string
	for _, part := range parts {
		names = append(names, part.Name)
		if part.Slot != "" {
			slots = append(slots, part.Slot)
		}
	}
	grant := parts[0].Grant
	grant.Name = strings.Join(names, ",")
	grant.Slot = strings.Join(slots, ",")
	h := New(ctx, grant, group(parts), parts[0].now)
	for _, part := range parts {
		part.EndWith(h)
		h.EndWith(part)
		h.interruptWith(part)
	}
	return h
}

type group []*Hold

// Remaining implements Backing.
func (g group) Remaining() time.Duration {
	remaining := g[0].Remaining()
	for _, part := range g[1:] {
		remaining = min(remaining, part.Remaining())
	}
	return remaining
}

// Verify implements Backing.
func (g group) Verify(ctx context.Context) error {
	return Each(g, func(part *Hold) error { return part.Check(ctx) })
}

// Release implements Backing.
func (g group) Release(ctx context.Context) error {
	return Each(g, func(part *Hold) error { return part.ReleaseWithin(ctx) })
}

// Parts implements Backing.
func (g group) Parts() []*Hold { return g }

// Each calls f concurrently for all holds and joins the errors.
func Each(holds []*Hold, f func(*Hold) error) error {
	errs := make([]error, len(holds))
	var calls sync.WaitGroup
	for i, h := range holds {
		calls.Go(func() { errs[i] = f(h) })
	}
	calls.Wait()
	return errors.Join(errs...)
}
