package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// samplesPerBlock is the number of consecutive samples of one kind. Grouping them keeps a write's aftereffects, such as watch
// events, from skewing other kinds.
const samplesPerBlock = 10

// uncontendedClient is one process that acquires and releases an uncontended lock.
type uncontendedClient struct {
	contender
	acquire, release, both []time.Duration
}

// measureUncontended acquires and releases each lock in rotation, and samples a Lease update before each.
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
	all, references, err := sampleUncontended(ctx, implementations, warmUp+n)
	if err != nil {
		return nil, err
	}
	leaseUpdate := references[0].samples[warmUp:]
	figures = append(figures, figureOf("alone-floor", "One Lease update", leaseUpdate, leaseUpdate))
	for i, w := range implementations {
		name := "alone-" + w.name
		if i < len(versions) {
			figures = append(figures, figureOf("acquire"+w.on.suffix, "Acquire a free lock", all[i].acquire[warmUp:], leaseUpdate),
				figureOf("release"+w.on.suffix, "Release without waiters", all[i].release[warmUp:], leaseUpdate))
		} else if i >= len(versions)+len(peers) {
			name = w.name
		}
		figures = append(figures, figureOf(name, w.label, all[i].both[warmUp:], leaseUpdate))
	}
	return figures, nil
}

// sampleUncontended takes n samples of each lock in blocks, so that all are measured with warm CPU caches.
func sampleUncontended(ctx context.Context, implementations []implementation, n int) (all []uncontendedClient, references []*referenceLease, err error) {
	var joined contenders
	defer func() { err = errors.Join(err, joined.stop(ctx)) }()
	for _, w := range implementations {
		c, err := w.contend(ctx, 1, 1)
		joined.processes = append(joined.processes, c.processes...)
		if err != nil {
			return nil, nil, err
		}
		all, references = append(all, uncontendedClient{contender: c.processes[0]}), append(references, c.leaseUpdate)
	}
	for done := 0; done < n; done += samplesPerBlock {
		for i := range all {
			for range samplesPerBlock {
				err = errors.Join(err, references[i].sample(ctx))
			}
			for range samplesPerBlock {
				err = errors.Join(err, all[i].sample(ctx))
			}
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", implementations[i].label, err)
			}
		}
	}
	return all, references, nil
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
