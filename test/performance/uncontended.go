package main

import (
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/lock"
)

// measureUncontended acquires and releases each kind of lock without contention, in rotation.
func measureUncontended(ctx context.Context, s *testbed) error {
	versions, peers, err := s.implementations(ctx)
	if err != nil {
		return err
	}
	agents, err := s.agents(ctx)
	if err != nil {
		return err
	}
	all := slices.Concat(versions, peers, agents)
	return contendAll(ctx, all, func(ctx context.Context, contests []*contest) error {
		var samplers []sampler
		for i, c := range contests {
			name := "alone-" + all[i].name
			use := c.uses(name)
			if i < len(versions) {
				use = c.timed(name, c.acquireAndRelease)
			}
			// The Lease updates also give each lock the same starting conditions.
			samplers = append(samplers, c.timed("alone-reference", c.updateLease), use)
		}
		return s.sampleSideBySide(ctx, samplers)
	})
}

// acquireAndRelease records the two steps separately.
func (c *contest) acquireAndRelease(ctx context.Context) error {
	began := time.Now()
	h, err := c.process(0).lock(ctx, lockName)
	if err != nil {
		return err
	}
	c.record("acquire", ms(time.Since(began)))
	return c.timed("release", h.Release)(ctx)
}

// sites is the number of clusters of a quorum lock.
const sites = 3

// measureQuorum compares an acquisition and release in one cluster with those in a majority of clusters.
func measureQuorum(ctx context.Context, s *testbed) error {
	all := []implementation{s.distLock(), {name: "quorum", on: s, connect: s.connectQuorum}}
	return contendAll(ctx, all, func(ctx context.Context, c []*contest) error {
		return s.sampleSideBySide(ctx, []sampler{c[0].uses("one-cluster"), c[1].uses("quorum")})
	})
}

// connectQuorum starts the other clusters, and returns a client for a quorum lock in all of them.
func (s *testbed) connectQuorum(ctx context.Context, namespace string) (_ locker, err error) {
	clients := make([]*lock.Client, sites)
	for i := range clients {
		site := s.Env
		if i > 0 {
			if site, err = s.startSite(ctx, namespace); err != nil {
				return locker{}, err
			}
		}
		if clients[i], err = lock.NewClient(site.Config(), lock.Namespace(namespace)); err != nil {
			return locker{}, err
		}
	}
	q, err := lock.NewQuorum(clients...)
	return locker{
		lock: func(ctx context.Context, name string) (releaser, error) { return q.Acquire(ctx, name) },
		close: func(ctx context.Context) (err error) {
			for _, c := range clients {
				err = errors.Join(err, c.Close(ctx))
			}
			return err
		},
	}, err
}

// startSite starts an API server that has the namespace and its lock, and stops with s.
func (s *testbed) startSite(ctx context.Context, namespace string) (*env.Env, error) {
	site, err := env.Start(ctx, func(o *cluster.Options) { o.NoControllerManager = true })
	if err != nil {
		return nil, err
	}
	s.cleanups = append(s.cleanups, site.Stop)
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
	return site, errors.Join(site.Client().Create(ctx, ns), site.Client().Create(ctx, newLock(namespace, lockName)))
}
