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

// uncontendedClient is one process that acquires and releases an uncontended lock.
type uncontendedClient struct {
	contender
	acquire, release, both []time.Duration
}

// measureUncontended acquires and releases each lock in rotation, and samples the floor before each.
func measureUncontended(ctx context.Context, s *testbed, n int) (figures []figure, err error) {
	versions, peers, err := s.implementations(ctx)
	if err != nil {
		return nil, err
	}
	agents, err := s.agentImplementations(ctx, s.namespace)
	if err != nil {
		return nil, err
	}
	implementations := slices.Concat(versions, peers, agents)
	all, floors, err := sampleUncontended(ctx, implementations, warmUp+n)
	if err != nil {
		return nil, err
	}
	floor := floors[0].samples[warmUp:]
	figures = append(figures, figureOf("alone-floor", "One Lease update", floor, floor))
	for i, w := range implementations {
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

// sampleUncontended takes n samples of each lock in blocks, so that all are measured with warm CPU caches.
func sampleUncontended(ctx context.Context, implementations []implementation, n int) (all []uncontendedClient, floors []*leaseFloor, err error) {
	var joined contenders
	defer func() { err = errors.Join(err, joined.stop(ctx)) }()
	for _, w := range implementations {
		c, err := w.contend(ctx, 1, 1)
		joined.processes = append(joined.processes, c.processes...)
		if err != nil {
			return nil, nil, err
		}
		all, floors = append(all, uncontendedClient{contender: c.processes[0]}), append(floors, c.floor)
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
				return nil, nil, fmt.Errorf("%s: %w", implementations[i].label, err)
			}
		}
	}
	return all, floors, nil
}

func (a *uncontendedClient) sample(ctx context.Context) error {
	began := time.Now()
	if err := a.contender.acquire(ctx); err != nil {
		return fmt.Errorf("acquiring: %w", err)
	}
	acquired := time.Now()
	if err := a.contender.release(ctx); err != nil {
		return fmt.Errorf("releasing: %w", err)
	}
	a.acquire = append(a.acquire, acquired.Sub(began))
	a.release = append(a.release, time.Since(acquired))
	a.both = append(a.both, time.Since(began))
	return nil
}
