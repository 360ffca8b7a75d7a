package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// concurrentScenarios is the number of namespaces in which rounds run concurrently.
	concurrentScenarios = 4
	jobsPerRound        = 3
)

// measureRounds plays n rounds with each version, and also returns the current controller's requests per Job. The
// versions run concurrently, because a round mostly waits for the Job controller.
func measureRounds(ctx context.Context, s *testbed, n int) (figures []figure, requests []measure, err error) {
	testbeds, err := s.withBaseline(ctx)
	if err != nil {
		return nil, nil, err
	}
	scenarios := make([]*scenario, len(testbeds)*concurrentScenarios)
	for i := range scenarios {
		on := testbeds[i/concurrentScenarios]
		namespace, err := on.newNamespace(ctx, "rounds")
		if err != nil {
			return nil, nil, err
		}
		if scenarios[i], err = newScenario(ctx, on, namespace); err != nil {
			return nil, nil, err
		}
	}
	if err := playAll(ctx, scenarios, "warm-up", 2); err != nil {
		return nil, nil, err
	}
	began, each := time.Now(), (n+concurrentScenarios-1)/concurrentScenarios
	if err := playAll(ctx, scenarios, "round", each); err != nil {
		return nil, nil, err
	}
	for version := range slices.Chunk(scenarios, concurrentScenarios) {
		var all samples
		for _, p := range version {
			all = all.and(p.samples)
		}
		for _, f := range all.figures() {
			f.Name += version[0].suffix
			figures = append(figures, f)
		}
	}
	counts, err := s.requestsSince(began)
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		requests = append(requests, measure{"rounds-" + slugify(kind), "per Job: " + kind, float64(counts[kind]) / float64(each*concurrentScenarios*jobsPerRound), ""})
	}
	return figures, requests, err
}

// playAll discards the scenarios' samples, and plays n rounds in each of them concurrently.
func playAll(ctx context.Context, scenarios []*scenario, name string, n int) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, p := range scenarios {
		p.samples = samples{}
		group.Go(func() error { return p.rounds(ctx, name, n) })
	}
	return group.Wait()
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
		slices.Concat(s.leaseUpdate, o.leaseUpdate), slices.Concat(s.freeLock, o.freeLock),
		slices.Concat(s.nextFromComplete, o.nextFromComplete), slices.Concat(s.nextFromPod, o.nextFromPod), slices.Concat(s.complete, o.complete),
	}
}
