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
	// roundsAlone is how many rounds are played alone at first. They show how many requests
	// the controller makes.
	roundsAlone = 5
	// playsAtOnce is how many plays run at the same time after that.
	playsAtOnce = 4
)

// measureRounds plays n rounds with each version. The versions run concurrently, because a round
// mostly waits for the Job controller.
func measureRounds(ctx context.Context, s *stage, n int) ([]figure, requestCounts, error) {
	stages, err := s.withBaseline(ctx)
	if err != nil {
		return nil, requestCounts{}, err
	}
	figures, requests := make([][]figure, len(stages)), make([]requestCounts, len(stages))
	var group errgroup.Group
	for i, on := range stages {
		group.Go(func() (err error) {
			figures[i], requests[i], err = on.playRounds(ctx, n)
			for j := range figures[i] {
				figures[i][j].Name += on.suffix
			}
			return err
		})
	}
	err = group.Wait()
	return slices.Concat(figures...), requests[0], err
}

func (s *stage) playRounds(ctx context.Context, n int) ([]figure, requestCounts, error) {
	first, err := newPlay(ctx, s, s.namespace)
	if err != nil {
		return nil, requestCounts{}, err
	}
	if err := first.rounds(ctx, "warm-up", warmUp); err != nil {
		return nil, requestCounts{}, err
	}
	first.samples, first.acts = samples{}, nil
	if err := first.rounds(ctx, "alone", min(n, roundsAlone)); err != nil {
		return nil, requestCounts{}, err
	}
	requests, err := s.requests(first.acts)
	if err != nil || n <= roundsAlone {
		return first.samples.figures(), requests, err
	}
	all, err := s.playTogether(ctx, n-roundsAlone)
	return first.samples.and(all).figures(), requests, err
}

// playTogether plays n rounds, in several namespaces at the same time.
func (s *stage) playTogether(ctx context.Context, n int) (all samples, err error) {
	plays, errs := make([]*play, playsAtOnce), make([]error, playsAtOnce)
	var played atomic.Int64
	var group sync.WaitGroup
	for i := range plays {
		group.Go(func() {
			namespace, err := s.newNamespace(ctx, "rounds")
			if err == nil {
				plays[i], err = newPlay(ctx, s, namespace)
			}
			if err == nil {
				err = plays[i].rounds(ctx, "warm-up", 1)
			}
			if err != nil {
				errs[i] = err
				return
			}
			plays[i].samples = samples{}
			for number := played.Add(1); errs[i] == nil && number <= int64(n); number = played.Add(1) {
				errs[i] = plays[i].rounds(ctx, fmt.Sprint("together-", number), 1)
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
	for _, p := range plays {
		all = all.and(p.samples)
	}
	return all, nil
}

func (p *play) rounds(ctx context.Context, name string, n int) error {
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
