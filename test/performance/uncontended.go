package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// alone is one process that takes and releases a lock that nobody else wants, in one way.
type alone struct {
	turn
	acquire, release, both []time.Duration
}

// measureUncontended returns how long it takes to acquire and to release a lock, n times in
// each way in turn, and the floors. agents compares the agent with package lock.
func measureUncontended(ctx context.Context, s *stage, n int) (figures, agents []figure, err error) {
	namespace, err := s.newNamespace(ctx, "client")
	if err != nil {
		return nil, nil, err
	}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: lockName}}
	if err := s.Client().Create(ctx, l); err != nil {
		return nil, nil, err
	}
	floor, err := newBareFloor(ctx, s, namespace)
	if err != nil {
		return nil, nil, err
	}
	defer floor.stop()
	ways, err := s.ways(ctx)
	if err != nil {
		return nil, nil, err
	}
	throughAgent, err := s.agentWays(ctx, namespace)
	if err != nil {
		return nil, nil, err
	}
	puts, err := s.putInEtcd(ctx, floor.lock, warmUp+n)
	if err != nil {
		return nil, nil, err
	}
	all, err := eachAlone(ctx, floor, namespace, slices.Concat(ways, throughAgent), warmUp+n)
	if err != nil {
		return nil, nil, err
	}
	update := floor.samples.update[warmUp*len(all):]
	figures = []figure{
		figureOf("bare-update", "a status update", update, update),
		figureOf("bare-event", "a status update and its event", floor.samples.event[warmUp*len(all):], update),
		figureOf("etcd-put", "the same put into etcd, without the API server", puts[warmUp:], update),
		figureOf("acquire", "package lock: Acquire", all[0].acquire[warmUp:], update),
		figureOf("release", "package lock: Release", all[0].release[warmUp:], update),
	}
	for i, w := range ways {
		figures = append(figures, figureOf("alone-"+w.name, w.label, all[i].both[warmUp:], update))
	}
	direct := all[0].both[warmUp:]
	agents = append(agents, figureOf("direct", "package lock: Acquire and Release", direct, direct))
	for i, w := range throughAgent {
		agents = append(agents, figureOf(w.name, w.label, all[len(ways)+i].both[warmUp:], direct))
	}
	return figures, agents, nil
}

// eachAlone takes and releases the lock n times in each way in turn, and samples the floor before each.
func eachAlone(ctx context.Context, floor *bareFloor, namespace string, ways []way, n int) (all []alone, err error) {
	all = make([]alone, len(ways))
	defer func() {
		for _, a := range all {
			if a.turn != nil {
				err = errors.Join(err, a.stop(context.WithoutCancel(ctx)))
			}
		}
	}()
	for i, w := range ways {
		if all[i].turn, err = w.join(ctx, namespace, "bench"); err != nil {
			return nil, fmt.Errorf("%s: %w", w.label, err)
		}
	}
	for range n {
		for i := range all {
			if err := floor.sample(ctx); err != nil {
				return nil, err
			}
			if err := all[i].sample(ctx); err != nil {
				return nil, fmt.Errorf("%s: %w", ways[i].label, err)
			}
		}
	}
	return all, nil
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

// putInEtcd returns how long it takes to write as many bytes as a lock has into etcd.
func (s *stage) putInEtcd(ctx context.Context, lock *v1alpha1.DistLock, n int) ([]time.Duration, error) {
	value, err := json.Marshal(lock)
	if err != nil {
		return nil, err
	}
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{s.EtcdURL()}, Context: ctx})
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	puts := make([]time.Duration, 0, n)
	for range n {
		began := time.Now()
		if _, err := c.Put(ctx, "/bench/put", string(value)); err != nil {
			return nil, err
		}
		puts = append(puts, time.Since(began))
	}
	return puts, nil
}
