package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

const (
	// isolatedRounds is the number of initial rounds that run alone, to count the controller's requests.
	isolatedRounds = 5
	// concurrentScenarios is the number of scenarios that then run concurrently.
	concurrentScenarios = 4
)

// measureRounds plays n rounds with each version. The versions run concurrently, because a round
// mostly waits for the Job controller.
func measureRounds(ctx context.Context, s *testbed, n int) ([]figure, requestCounts, error) {
	testbeds, err := s.withBaseline(ctx)
	if err != nil {
		return nil, requestCounts{}, err
	}
	figures, requests := make([][]figure, len(testbeds)), make([]requestCounts, len(testbeds))
	var group errgroup.Group
	for i, on := range testbeds {
		group.Go(func() (err error) {
			figures[i], requests[i], err = on.runRounds(ctx, n)
			for j := range figures[i] {
				figures[i][j].Name += on.suffix
			}
			return err
		})
	}
	err = group.Wait()
	return slices.Concat(figures...), requests[0], err
}

func (s *testbed) runRounds(ctx context.Context, n int) ([]figure, requestCounts, error) {
	first, err := newScenario(ctx, s, s.namespace)
	if err != nil {
		return nil, requestCounts{}, err
	}
	if err := first.rounds(ctx, "warm-up", warmUp); err != nil {
		return nil, requestCounts{}, err
	}
	first.samples, first.roundSteps = samples{}, nil
	if err := first.rounds(ctx, "alone", min(n, isolatedRounds)); err != nil {
		return nil, requestCounts{}, err
	}
	requests, err := s.requests(first.roundSteps)
	if err != nil || n <= isolatedRounds {
		return first.samples.figures(), requests, err
	}
	all, err := s.runConcurrently(ctx, n-isolatedRounds)
	return first.samples.and(all).figures(), requests, err
}

// runConcurrently plays n rounds, in several namespaces at the same time.
func (s *testbed) runConcurrently(ctx context.Context, n int) (all samples, err error) {
	scenarios, errs := make([]*scenario, concurrentScenarios), make([]error, concurrentScenarios)
	var played atomic.Int64
	var group sync.WaitGroup
	for i := range scenarios {
		group.Go(func() {
			namespace, err := s.newNamespace(ctx, "rounds")
			if err == nil {
				scenarios[i], err = newScenario(ctx, s, namespace)
			}
			if err == nil {
				err = scenarios[i].rounds(ctx, "warm-up", 1)
			}
			if err != nil {
				errs[i] = err
				return
			}
			scenarios[i].samples = samples{}
			for number := played.Add(1); errs[i] == nil && number <= int64(n); number = played.Add(1) {
				errs[i] = scenarios[i].rounds(ctx, fmt.Sprint("together-", number), 1)
				if number%20 == 0 {
					_, _ = fmt.Fprintf(os.Stderr, "bench: %d of %d rounds\n", number, n)
				}
			}
		})
	}
	group.Wait()
	if err := errors.Join(errs...); err != nil {
		return all, err
	}
	for _, p := range scenarios {
		all = all.and(p.samples)
	}
	return all, nil
}

func (p *scenario) rounds(ctx context.Context, name string, n int) error {
	for i := range n {
		if err := p.round(ctx, fmt.Sprintf("%s-%d", name, i)); err != nil {
			return fmt.Errorf("round %s-%d: %w", name, i, err)
		}
	}
	return nil
}

func (s samples) and(o samples) samples {
	return samples{
		slices.Concat(s.floor, o.floor), slices.Concat(s.freeLock, o.freeLock),
		slices.Concat(s.nextFromComplete, o.nextFromComplete), slices.Concat(s.nextFromPod, o.nextFromPod), slices.Concat(s.complete, o.complete),
	}
}
