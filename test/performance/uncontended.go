package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// block is the number of consecutive samples of one kind. The work that follows a write, such as its
// watch events, then delays samples of the same kind.
const block = 10

// alone is one process that takes and releases a lock that nobody else wants, in one way.
type alone struct {
	turn
	acquire, release, both []time.Duration
}

// measureUncontended acquires and releases each lock in rotation, and samples the floor before each.
func measureUncontended(ctx context.Context, s *stage, n int) (figures []figure, err error) {
	versions, peers, err := s.ways(ctx)
	if err != nil {
		return nil, err
	}
	agents, err := s.agentWays(ctx, s.namespace)
	if err != nil {
		return nil, err
	}
	ways := slices.Concat(versions, peers, agents)
	all, floors, err := eachAlone(ctx, ways, warmUp+n)
	if err != nil {
		return nil, err
	}
	floor := floors[0].samples[warmUp:]
	figures = append(figures, figureOf("alone-floor", "One Lease update", floor, floor))
	for i, w := range ways {
		name := "alone-" + w.name
		if i < len(versions) {
			figures = append(figures, figureOf("acquire"+w.on.suffix, "Acquire a free lock", all[i].acquire[warmUp:], floor),
				figureOf("release"+w.on.suffix, "Release without waiters", all[i].release[warmUp:], floor))
		} else if i >= len(versions)+len(peers) {
			name = w.name
		}
		figures = append(figures, figureOf(name, w.label, all[i].both[warmUp:], floor))
	}
	return figures, nil
}

// eachAlone takes n samples of each lock in blocks, so that all are measured with warm CPU caches.
func eachAlone(ctx context.Context, ways []way, n int) (all []alone, floors []*leaseFloor, err error) {
	var joined contenders
	defer func() { err = errors.Join(err, joined.stop(ctx)) }()
	for _, w := range ways {
		c, err := w.contend(ctx, 1, 1)
		joined.processes = append(joined.processes, c.processes...)
		if err != nil {
			return nil, nil, err
		}
		all, floors = append(all, alone{turn: c.processes[0]}), append(floors, c.floor)
	}
	for done := 0; done < n; done += block {
		for i := range all {
			for range block {
				err = errors.Join(err, floors[i].sample(ctx))
			}
			for range block {
				err = errors.Join(err, all[i].sample(ctx))
			}
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", ways[i].label, err)
			}
		}
	}
	return all, floors, nil
}

func (a *alone) sample(ctx context.Context) error {
	began := time.Now()
	if err := a.turn.acquire(ctx); err != nil {
		return fmt.Errorf("acquiring: %w", err)
	}
	acquired := time.Now()
	if err := a.turn.release(ctx); err != nil {
		return fmt.Errorf("releasing: %w", err)
	}
	a.acquire = append(a.acquire, acquired.Sub(began))
	a.release = append(a.release, time.Since(acquired))
	a.both = append(a.both, time.Since(began))
	return nil
}
