package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

const (
	// fewDrained and manyDrained are the numbers of waiters.
	fewDrained  = 100
	manyDrained = 1000
	// perProcess is how many waiters share a process, and its lock.Client.
	perProcess = 10
	// referenceSamplesPerDrain is the number of reference Lease updates before and after each drain.
	referenceSamplesPerDrain = 300
	// lockAgent is the name of these processes in their requests.
	lockAgent = "bench-locks"
)

// drained is the result of granting a lock once to each waiter.
type drained struct {
	waiters       int
	referenceRate float64  // Lease updates in a second, one after the other
	rate          float64  // handovers in a second
	events        int64    // of watches
	cpuTimes      cpuTimes // from the release until the last one has released
	requests      map[string]int
}

func (d drained) share() float64 { return d.rate / d.referenceRate }

// measureDrain measures how fast a short and a long queue drain when each holder releases immediately.
func measureDrain(ctx context.Context, s *testbed, n int) ([]measure, error) {
	testbeds, err := s.withBaseline(ctx)
	if err != nil {
		return nil, err
	}
	var few, many, before []drained
	for range max(n/20, 1) { // the results vary by a third
		if err := s.drainOnce(ctx, fewDrained, &few); err != nil {
			return nil, err
		}
		for _, on := range testbeds[1:] {
			if err := on.drainOnce(ctx, fewDrained, &before); err != nil {
				return nil, err
			}
		}
		if err := s.drainOnce(ctx, manyDrained, &many); err != nil {
			return measuresOf(few), err
		}
	}
	flat := measure{
		"drain-many-to-few", fmt.Sprintf("%d drained, to %d: rate", manyDrained, fewDrained),
		shareOf(many) / shareOf(few), "times",
	}
	all := slices.Concat(measuresOf(few), measuresOf(many), []measure{flat})
	if len(before) > 0 {
		for _, m := range measuresOf(before) {
			all = append(all, measure{m.Name + baselineSuffix, baselineVersion + ", " + m.Label, m.Value, m.Unit})
		}
	}
	return all, nil
}

func (s *testbed) drainOnce(ctx context.Context, waiters int, all *[]drained) error {
	d, err := s.drain(ctx, waiters)
	if err != nil {
		return fmt.Errorf("draining %d: %w", waiters, err)
	}
	_, _ = fmt.Fprintf(os.Stderr, "bench: drained %d at %.0f a second, Lease updates %.0f\n", waiters, d.rate, d.referenceRate)
	*all = append(*all, d)
	return nil
}

// shareOf returns the median drain rate as a fraction of the rate of Lease updates.
func shareOf(all []drained) float64 {
	shares := make([]float64, len(all))
	for i, d := range all {
		shares[i] = d.share()
	}
	return median(shares)
}

// measuresOf summarizes the drains of one queue length. Traffic is per waiter.
func measuresOf(all []drained) []measure {
	prefix, label := fmt.Sprintf("drain-%d", all[0].waiters), fmt.Sprintf("%d drained", all[0].waiters)
	waiters, events, requests, used := 0.0, 0.0, map[string]float64{}, cpuTimes{}
	for _, d := range all {
		used = used.and(d.cpuTimes)
		waiters += float64(d.waiters)
		events += float64(d.events)
		for kind, n := range d.requests {
			requests[kind] += float64(n)
		}
	}
	out := []measure{
		{prefix, fmt.Sprintf("%s, %d a process, %d times: rate", label, perProcess, len(all)), shareOf(all), "of Lease updates"},
		{prefix + "-events", label + ": events, each", events / waiters, ""},
	}
	for i, who := range measuredProcesses {
		out = append(out, measure{prefix + "-cpu-" + slugify(who), label + ": processor time of " + who + ", each", ms(used[i]) / waiters, "ms"})
	}
	for _, kind := range slices.Sorted(maps.Keys(requests)) {
		out = append(out, measure{prefix + "-" + slugify(kind), label + ": " + kind + ", each", requests[kind] / waiters, ""})
	}
	return out
}

// slugify converts a text for use in a figure's name.
func slugify(text string) string {
	return strings.Join(strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return strings.ContainsRune(" /()", r) }), "-")
}

// drain queues waiters behind a held lock, and then releases it.
func (s *testbed) drain(ctx context.Context, waiters int) (d drained, err error) {
	namespace, err := s.newNamespace(ctx, "drain")
	if err != nil {
		return d, err
	}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: lockName}}
	if err := s.Client().Create(ctx, l); err != nil {
		return d, err
	}
	leaseUpdate, err := newReferenceLease(ctx, s, namespace)
	if err != nil {
		return d, err
	}
	r := &queuedLock{testbed: s, namespace: namespace, waiters: waiters, watches: waiters / perProcess}
	if err := r.fill(ctx); err != nil {
		return d, errors.Join(err, r.close(ctx))
	}
	defer func() { err = errors.Join(err, r.close(ctx)) }()
	before, err := leaseUpdate.rate(ctx, referenceSamplesPerDrain)
	if err != nil {
		return d, err
	}
	began := time.Now()
	took, used, err := r.open(ctx)
	if err != nil {
		return d, err
	}
	after, err := leaseUpdate.rate(ctx, referenceSamplesPerDrain)
	if err != nil {
		return d, err
	}
	d = drained{
		waiters: waiters, referenceRate: (before + after) / 2, rate: float64(waiters) / took.Seconds(),
		events: r.watchCounter.events.Load(), cpuTimes: used,
	}
	d.requests, err = s.requestsSince(began)
	return d, err
}

// queuedLock is a held lock and its waiters.
type queuedLock struct {
	*testbed
	namespace    string
	waiters      int
	watches      int // there are at least this many watches when all wait: one for each process
	watchCounter watchCounter
	clients      []locker
	first        releaser
	group        sync.WaitGroup
	cancel       context.CancelCauseFunc
	ctx          context.Context //nolint:containedctx // of those that wait
}

// fill returns once all waiters are queued and the controller is idle.
func (r *queuedLock) fill(ctx context.Context) error {
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	for range r.waiters/perProcess + 1 {
		c, err := r.connect(r.watchCounter.countWatches(r.Config(), lockAgent), r.namespace)
		if err != nil {
			return err
		}
		r.clients = append(r.clients, c)
	}
	var err error
	if r.first, err = r.clients[0].lock(ctx, lockName); err != nil {
		return err
	}
	for i := range r.waiters {
		r.group.Go(func() {
			h, err := r.clients[1+i/perProcess].lock(r.ctx, lockName)
			if err == nil {
				err = h.Release(r.ctx)
			}
			if err != nil {
				r.cancel(err)
			}
		})
	}
	if err := r.awaitClaims(r.ctx, r.waiters); err != nil { //nolint:contextcheck // that of those who wait
		return err
	}
	return r.awaitIdle(r.ctx) //nolint:contextcheck // as above
}

// open releases the lock, and returns the elapsed and CPU time until every waiter has held it. It then waits for their
// claims to be deleted.
func (r *queuedLock) open(ctx context.Context) (time.Duration, cpuTimes, error) {
	r.watchCounter.events.Store(0)
	before, err := r.cpuTimes()
	if err != nil {
		return 0, cpuTimes{}, err
	}
	began := time.Now()
	if err := r.first.Release(ctx); err != nil {
		return 0, cpuTimes{}, err
	}
	r.group.Wait()
	took := time.Since(began)
	if err := context.Cause(r.ctx); err != nil { //nolint:contextcheck // as above
		return 0, cpuTimes{}, err
	}
	after, err := r.cpuTimes()
	if err != nil {
		return 0, cpuTimes{}, err
	}
	return took, after.since(before), r.awaitClaims(ctx, 0)
}

// awaitClaims waits for the given number of claims, and for a watch from each process.
func (r *queuedLock) awaitClaims(ctx context.Context, n int) error {
	err := wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, waitTimeout, true, func(ctx context.Context) (bool, error) {
		var claims v1alpha1.LockClaimList
		err := r.Client().List(ctx, &claims, client.InNamespace(r.namespace))
		return len(claims.Items) == n && r.watchCounter.watches.Load() >= int64(min(n, r.watches)), err
	})
	if err != nil {
		return fmt.Errorf("waiting for %d claims: %w", n, errors.Join(err, context.Cause(ctx)))
	}
	return nil
}

func (r *queuedLock) close(ctx context.Context) error {
	r.cancel(errors.New("the lock was not drained"))
	r.group.Wait()
	var errs []error
	for _, c := range r.clients {
		errs = append(errs, c.close(context.WithoutCancel(ctx)))
	}
	return errors.Join(errs...)
}
