package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
)

// measureHandover measures n handovers of each lock with ten waiters, and DistLock's handover write
// with 100 contenders. A Lease update is sampled during each hold.
func measureHandover(ctx context.Context, s *testbed, n int) ([]figure, error) {
	versions, peers, err := s.implementations(ctx)
	if err != nil {
		return nil, err
	}
	var figures []figure
	for _, w := range slices.Concat(versions, peers) {
		seen, err := w.takeTurns(ctx, max(n/w.sampleDivisor, 2), 1+handoverWaiters, 1)
		if err != nil {
			return figures, fmt.Errorf("%s: %w", w.label, err)
		}
		figures = append(figures, figureOf("handover-"+w.name, w.label, seen.samples, seen.leaseUpdate.samples))
	}
	for _, w := range versions {
		seen, err := w.takeTurns(ctx, n, fewDrained/perProcess, perProcess)
		if err != nil {
			return figures, fmt.Errorf("%s: %w", w.label, err)
		}
		figures = append(figures, figureOf("write"+w.on.suffix, "Handover write, 100 contenders", seen.releases, seen.leaseUpdate.samples))
	}
	return figures, nil
}

func (w implementation) takeTurns(ctx context.Context, n, processes, goroutines int) (_ *turns, err error) {
	_, _ = fmt.Fprintf(os.Stderr, "bench: %d handovers among %d, %s\n", n, processes*goroutines, w.label)
	c, err := w.contend(ctx, processes, goroutines)
	defer func() { err = errors.Join(err, c.stop(ctx)) }()
	if err != nil {
		return nil, err
	}
	ts := &turns{leaseUpdate: c.leaseUpdate, n: n}
	err = ts.scenario(ctx, c.goroutines)
	return ts, err
}
