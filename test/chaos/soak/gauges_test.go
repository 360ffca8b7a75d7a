package soak

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const (
	sampleEvery = 5 * time.Second
	// warmUp is how long a process runs before its size is measured.
	warmUp = 5 * time.Minute
	// logStallAfter is how long a lock with waiters may go without a grant before the test logs its state.
	logStallAfter = 45 * time.Second
	// stuckAfter is how long a lock with waiters may go without a grant. A failover takes about 17 s, and a failed pod
	// is replaced after about 10 s.
	stuckAfter = 3 * time.Minute
)

// gauges periodically records the replicas' memory use, and whether each lock is being granted.
type gauges struct {
	client    client.Reader
	namespace string
	replicas  []*faults.Replica

	sizes   map[*faults.Replica][]size // the sizes of its present process, since it began or stopped leading
	tokens  map[string]int64
	granted map[string]time.Time // when the lock was last seen granted, or without a waiter
	stalls  map[string]time.Duration
	notes   []string
}

type size struct {
	incarnation              int // the number of the replica's process
	leads                    float64
	goroutines, memory, heap float64
}

// read measures until ctx ends.
func (g *gauges) read(ctx context.Context) error {
	g.sizes, g.tokens = map[*faults.Replica][]size{}, map[string]int64{}
	g.granted, g.stalls = map[string]time.Time{}, map[string]time.Duration{}
	for ctx.Err() == nil {
		for _, r := range g.replicas {
			g.readSize(ctx, r)
		}
		if err := g.readLocks(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		faults.Pause(ctx, sampleEvery)
	}
	return nil
}

func (g *gauges) readSize(ctx context.Context, r *faults.Replica) {
	life := r.Ended()
	now, err := r.Gauges(ctx)
	if err != nil || now[faults.MemoryMetric] == 0 {
		return // it is just starting
	}
	if all := g.sizes[r]; len(all) > 0 && (all[0].incarnation != life || all[0].leads != now[faults.LeadsMetric]) {
		g.sizes[r] = nil
	}
	g.sizes[r] = append(g.sizes[r], size{life, now[faults.LeadsMetric], now[faults.GoroutinesMetric], now[faults.MemoryMetric], now[faults.HeapMetric]})
}

func (g *gauges) readLocks(ctx context.Context) error {
	var locks v1alpha1.DistLockList
	if err := g.client.List(ctx, &locks, client.InNamespace(g.namespace)); err != nil {
		return err
	}
	for _, l := range locks.Items {
		if g.tokens[l.Name] != l.Status.FencingToken || len(l.Status.Queue) == 0 {
			g.tokens[l.Name], g.granted[l.Name] = l.Status.FencingToken, time.Now()
		}
		stall := time.Since(g.granted[l.Name])
		if stall >= logStallAfter && stall < logStallAfter+sampleEvery {
			g.notes = append(g.notes, fmt.Sprintf("%s: %s has had no grant for %s%s",
				time.Now().Format(time.TimeOnly), l.Name, stall.Round(time.Second), g.holders(ctx, &l)))
		}
		g.stalls[l.Name] = max(g.stalls[l.Name], stall)
	}
	return nil
}

// holders describes a lock's holders and the number of its waiters.
func (g *gauges) holders(ctx context.Context, l *v1alpha1.DistLock) (text string) {
	for _, h := range l.Status.Holders {
		text += fmt.Sprintf("; held by %s with token %d, revoked: %t", h.Owner, h.FencingToken, h.RevokeTime != nil)
		j := &batchv1.Job{}
		if err := g.client.Get(ctx, client.ObjectKey{Namespace: l.Namespace, Name: h.Ref.Name}, j); err != nil {
			text += fmt.Sprintf(" (%v)", err)
			continue
		}
		text += describe(j)
	}
	return text + fmt.Sprintf("; %d wait", l.Status.Waiting)
}

func describe(j *batchv1.Job) string {
	return fmt.Sprintf(" (suspended %t, deleted %t, active %d, failed %d, succeeded %d, ended %t, annotations %v)", ptr.Deref(j.Spec.Suspend, false),
		j.DeletionTimestamp != nil, j.Status.Active, j.Status.Failed, j.Status.Succeeded, fixture.Finished(j), j.Annotations)
}

// longestStall returns the longest time that a lock with waiters went without a grant.
func (g *gauges) longestStall() (string, time.Duration) {
	var name string
	for _, n := range slices.Sorted(maps.Keys(g.stalls)) {
		if name == "" || g.stalls[n] > g.stalls[name] {
			name = n
		}
	}
	return name, g.stalls[name]
}

// growth compares a replica's memory use after settling with that at the end. Each value is the median over a quarter
// of the run.
func (g *gauges) growth(r *faults.Replica) (first, last size, lived time.Duration, grown bool) {
	all := g.sizes[r]
	lived = time.Duration(len(all)) * sampleEvery
	settled := all[min(int(warmUp/sampleEvery), len(all)/3):]
	quarter := max(1, len(settled)/4)
	if len(settled) == 0 {
		return first, last, lived, true // there was nothing to measure
	}
	first, last = medians(settled[:quarter]), medians(settled[len(settled)-quarter:])
	const mib = 1 << 20
	grown = last.goroutines > 1.2*first.goroutines+20 || last.memory > 1.25*first.memory+16*mib
	return first, last, lived, grown
}

func medians(all []size) size {
	median := func(of func(size) float64) float64 {
		var values []float64
		for _, s := range all {
			values = append(values, of(s))
		}
		slices.Sort(values)
		return values[len(values)/2]
	}
	return size{
		goroutines: median(func(s size) float64 { return s.goroutines }),
		memory:     median(func(s size) float64 { return s.memory }),
		heap:       median(func(s size) float64 { return s.heap }),
	}
}

func (s size) String() string {
	const mib = 1 << 20
	return fmt.Sprintf("%.0f goroutines, %.1f MiB resident, %.1f MiB heap", s.goroutines, s.memory/mib, s.heap/mib)
}
