package main

import (
	"context"
	"fmt"
	"os"
)

// way is one way to take turns: package lock, or what could be used instead.
type way struct {
	name, label string
	seldom      int // if a handover takes seconds, there are fewer of them by this factor
	join        func(ctx context.Context, namespace, me string) (turn, error)
}

// ways returns the ways that work on this machine. They use the control plane, or a server
// of their own, which the first call starts.
func (s *stage) ways(ctx context.Context) ([]way, error) {
	if s.servers == nil {
		if err := s.startServers(ctx); err != nil {
			return nil, err
		}
	}
	all := []way{
		{"lock", "package lock", 1, func(_ context.Context, namespace, _ string) (turn, error) {
			return newLockTurn(s.Config(), namespace)
		}},
		{"lease", "a Lease, polled every " + leasePolling.String(), 1, func(ctx context.Context, namespace, me string) (turn, error) {
			return newLeaseTurn(ctx, s.Config(), namespace, me)
		}},
		{"election", "client-go's leader election", 10, func(_ context.Context, namespace, me string) (turn, error) {
			return newElectionTurn(s.Config(), namespace, me)
		}},
		{"etcd", "etcd's concurrency.Mutex", 1, func(ctx context.Context, _, _ string) (turn, error) {
			return newEtcdTurn(ctx, s.EtcdURL())
		}},
	}
	for _, o := range others {
		address := s.servers[o.name]
		if address == "" {
			_, _ = fmt.Fprintf(os.Stderr, "bench: without %s\n", o.label)
			continue
		}
		all = append(all, way{o.name, o.label, 1, func(ctx context.Context, _, _ string) (turn, error) {
			return o.join(ctx, address)
		}})
	}
	return all, nil
}
