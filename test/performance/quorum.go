package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/lock"
)

// sites is over how many clusters, or Redis servers, a lock is held.
const sites = 3

// measureQuorum returns how long it takes to acquire and release a lock n times: in one cluster, in a majority of three,
// and by redsync in a majority of three Redis servers.
func measureQuorum(ctx context.Context, s *stage, n int) (figures []figure, err error) {
	namespace, err := s.newNamespace(ctx, "quorum")
	if err != nil {
		return nil, err
	}
	configs, stop, err := s.startSites(ctx, namespace)
	defer func() { err = errors.Join(err, stop()) }()
	if err != nil {
		return nil, err
	}
	local, err := newLockTurn(configs[0], namespace)
	if err != nil {
		return nil, err
	}
	over, err := newQuorumTurn(configs, namespace)
	if err != nil {
		return nil, errors.Join(err, local.stop(ctx))
	}
	names, all := []string{"package lock, in one cluster", "package lock, in a majority of three"}, []alone{{turn: local}, {turn: over}}
	redlock, err := s.newRedlockTurn(ctx)
	switch {
	case errors.Is(err, errNotHere):
		_, _ = fmt.Fprintln(os.Stderr, "bench: without Redis")
	case err != nil:
		return nil, err
	default:
		names, all = append(names, "redsync, in a majority of three Redis servers"), append(all, alone{turn: redlock})
	}
	defer func() {
		for _, a := range all {
			err = errors.Join(err, a.stop(context.WithoutCancel(ctx)))
		}
	}()
	for range warmUp + n {
		for i := range all {
			if err := all[i].sample(ctx); err != nil {
				return nil, fmt.Errorf("%s: %w", names[i], err)
			}
		}
	}
	for i, a := range all {
		figures = append(figures, figureOf([]string{"one-cluster", "quorum", "redlock"}[i], names[i], a.both[warmUp:], all[0].both[warmUp:]))
	}
	return figures, nil
}

// startSites starts the other clusters, and creates the lock in all.
func (s *stage) startSites(ctx context.Context, namespace string) (configs []*rest.Config, stop func() error, err error) {
	all := []*env.Env{s.Env}
	stop = func() (err error) {
		for _, e := range all[1:] {
			err = errors.Join(err, e.Stop())
		}
		return err
	}
	for len(all) < sites {
		e, err := env.Start(ctx, func(o *cluster.Options) { o.NoControllerManager = true })
		if err != nil {
			return nil, stop, err
		}
		all = append(all, e)
		if err := e.Client().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}); err != nil {
			return nil, stop, err
		}
	}
	for _, e := range all {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: lockName}}
		if err := e.Client().Create(ctx, l); err != nil {
			return nil, stop, err
		}
		configs = append(configs, e.Config())
	}
	return configs, stop, nil
}

// quorumTurn takes turns with a lock in a majority of clusters.
type quorumTurn struct {
	*lock.Quorum
	clients []*lock.Client
	hold    *lock.QuorumHold
}

func newQuorumTurn(configs []*rest.Config, namespace string) (*quorumTurn, error) {
	t := &quorumTurn{}
	for _, config := range configs {
		c, err := lock.NewClient(config, lock.Namespace(namespace))
		if err != nil {
			return nil, err
		}
		t.clients = append(t.clients, c)
	}
	var err error
	t.Quorum, err = lock.NewQuorum(t.clients...)
	return t, err
}

func (t *quorumTurn) acquire(ctx context.Context) (err error) {
	t.hold, err = t.Acquire(ctx, lockName)
	return err
}

func (t *quorumTurn) release(ctx context.Context) error { return t.hold.Release(ctx) }

func (t *quorumTurn) stop(ctx context.Context) (err error) {
	for _, c := range t.clients {
		err = errors.Join(err, c.Close(ctx))
	}
	return err
}

// redlockTurn takes turns with redsync's mutex in a majority of Redis servers. They end with the control plane.
type redlockTurn struct {
	*redsync.Mutex
	clients []*redis.Client
}

func (s *stage) newRedlockTurn(ctx context.Context) (*redlockTurn, error) {
	ports, err := cluster.FreePorts(ctx, sites)
	if err != nil {
		return nil, err
	}
	t := &redlockTurn{}
	var pools []redsyncredis.Pool
	for i, port := range ports {
		folder := filepath.Join(s.Dir(), "redlock", strconv.Itoa(i))
		if err := os.MkdirAll(folder, 0o755); err != nil {
			return nil, err
		}
		cmd, err := redisServer(folder, port, s.fsync)
		if err != nil {
			return nil, err
		}
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		if err := s.startServer(ctx, cmd, folder, address); err != nil {
			return nil, err
		}
		c := redis.NewClient(&redis.Options{Addr: address})
		t.clients, pools = append(t.clients, c), append(pools, goredis.NewPool(c))
	}
	t.Mutex = redsync.New(pools...).NewMutex(lockName, redsync.WithTries(math.MaxInt), redsync.WithExpiry(15*time.Second))
	return t, nil
}

func (t *redlockTurn) acquire(ctx context.Context) error { return t.LockContext(ctx) }

func (t *redlockTurn) release(ctx context.Context) error {
	_, err := t.UnlockContext(ctx)
	return err
}

func (t *redlockTurn) stop(context.Context) (err error) {
	for _, c := range t.clients {
		err = errors.Join(err, c.Close())
	}
	return err
}

// quorumTable compares a lock over several clusters with one in a single cluster.
func quorumTable(all []figure) table {
	t := table{name: "quorum", head: []string{"", "median ms", "p99 ms", "to one cluster"}}
	for _, f := range all {
		t.rows = append(t.rows, append([]string{f.Label}, f.cells()...))
	}
	return t
}
