package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// implementation is a lock implementation: a version of DistLock, or a peer.
type implementation struct {
	name, label   string
	on            *testbed // provides its namespace and its reference Lease
	sampleDivisor int      // divides the number of samples if a handover takes seconds
	join          func(ctx context.Context, namespace, me string) (contender, error)
}

// lockImplementation returns the testbed's version of DistLock with default options.
func (s *testbed) lockImplementation() implementation {
	return implementation{"lock" + s.suffix, s.label, s, 1, func(_ context.Context, namespace, _ string) (contender, error) {
		l, err := s.connect(s.Config(), namespace)
		return &lockContender{locker: l}, err
	}}
}

// implementations returns the versions of DistLock, and the peers that are available. The first call starts their servers.
func (s *testbed) implementations(ctx context.Context) (versions, peers []implementation, err error) {
	testbeds, err := s.withBaseline(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, on := range testbeds {
		versions = append(versions, on.lockImplementation())
	}
	if s.peers {
		peers, err = s.peerImplementations(ctx)
	}
	return versions, peers, err
}

func (s *testbed) peerImplementations(ctx context.Context) ([]implementation, error) {
	if s.servers == nil {
		if err := s.startServers(ctx); err != nil {
			return nil, err
		}
	}
	all := []implementation{
		{"lease", "Lease, polled every " + leasePolling.String(), s, 1, func(ctx context.Context, namespace, me string) (contender, error) {
			return newLeaseContender(ctx, s.Config(), namespace, me)
		}},
		{"election", "client-go leader election", s, 10, func(_ context.Context, namespace, me string) (contender, error) {
			return newElectionContender(s.Config(), namespace, me)
		}},
		{"etcd", "etcd concurrency.Mutex", s, 1, func(ctx context.Context, namespace, _ string) (contender, error) {
			return newEtcdContender(ctx, s.EtcdURL(), namespace)
		}},
	}
	for _, o := range externalPeers {
		address := s.servers[o.name]
		if address == "" {
			_, _ = fmt.Fprintf(os.Stderr, "bench: without %s\n", o.label)
			continue
		}
		all = append(all, implementation{o.name, o.label, s, 1, func(_ context.Context, namespace, _ string) (contender, error) {
			return o.join(address, namespace)
		}})
	}
	return all, nil
}

// contenders share a new lock. No lock is used for two measurements: a canceled request can leave a
// key in etcd or Redis that blocks the lock until it expires.
type contenders struct {
	leaseUpdate *referenceLease
	processes   []contender
	goroutines  []contender
}

// contend connects processes with the given number of goroutines each. It returns
// errors.ErrUnsupported if goroutines cannot share a connection. Call stop even after an error.
func (w implementation) contend(ctx context.Context, processes, goroutines int) (c contenders, err error) {
	namespace, err := w.on.newNamespace(ctx, "contenders")
	if err != nil {
		return c, err
	}
	if err := w.on.Client().Create(ctx, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: lockName}}); err != nil {
		return c, err
	}
	for i := range processes {
		t, err := w.join(ctx, namespace, strconv.Itoa(i))
		if err != nil {
			return c, fmt.Errorf("%s: %w", w.label, err)
		}
		c.processes, c.goroutines = append(c.processes, t), append(c.goroutines, t)
		for range goroutines - 1 {
			shared, ok := t.(connectionSharer)
			if !ok {
				return c, errors.ErrUnsupported
			}
			c.goroutines = append(c.goroutines, shared.newSibling())
		}
	}
	c.leaseUpdate, err = newReferenceLease(ctx, w.on, namespace)
	return c, err
}

func (c contenders) stop(ctx context.Context) (err error) {
	for _, t := range c.processes {
		err = errors.Join(err, t.stop(context.WithoutCancel(ctx)))
	}
	return err
}
