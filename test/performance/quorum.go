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

// sites is the number of clusters or Redis servers of a quorum lock.
const sites = 3

// measureQuorum measures n acquisitions in one cluster, in a majority of three, and with redsync on three Redis
// servers.
func measureQuorum(ctx context.Context, s *testbed, n int) (figures []figure, err error) {
	namespace, err := s.newNamespace(ctx, "quorum")
	if err != nil {
		return nil, err
	}
	configs, stop, err := s.startSites(ctx, namespace)
	defer func() { err = errors.Join(err, stop()) }()
	if err != nil {
		return nil, err
	}
	local, err := newLockContender(configs[0], namespace)
	if err != nil {
		return nil, err
	}
	over, err := newQuorumContender(configs, namespace)
	if err != nil {
		return nil, errors.Join(err, local.stop(ctx))
	}
	names, all := []string{"package lock, in one cluster", "package lock, in a majority of three"}, []uncontendedClient{{contender: local}, {contender: over}}
	redlock, err := s.newRedlockContender(ctx)
	switch {
	case errors.Is(err, errNotInstalled):
		_, _ = fmt.Fprintln(os.Stderr, "bench: without Redis")
	case err != nil:
		return nil, err
	default:
		names, all = append(names, "redsync, in a majority of three Redis servers"), append(all, uncontendedClient{contender: redlock})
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
func (s *testbed) startSites(ctx context.Context, namespace string) (configs []*rest.Config, stop func() error, err error) {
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

// quorumContender uses a quorum lock.
type quorumContender struct {
	*lock.Quorum
	clients []*lock.Client
	hold    *lock.QuorumHold
}

func newQuorumContender(configs []*rest.Config, namespace string) (*quorumContender, error) {
	t := &quorumContender{}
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

func (t *quorumContender) acquire(ctx context.Context) (err error) {
	t.hold, err = t.Acquire(ctx, lockName)
	return err
}

func (t *quorumContender) release(ctx context.Context) error { return t.hold.Release(ctx) }

func (t *quorumContender) stop(ctx context.Context) (err error) {
	for _, c := range t.clients {
		err = errors.Join(err, c.Close(ctx))
	}
	return err
}

// redlockContender uses redsync's mutex on a majority of Redis servers, which end with the control plane.
type redlockContender struct {
	*redsync.Mutex
	clients []*redis.Client
}

func (s *testbed) newRedlockContender(ctx context.Context) (*redlockContender, error) {
	ports, err := cluster.FreePorts(ctx, sites)
	if err != nil {
		return nil, err
	}
	t := &redlockContender{}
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

func (t *redlockContender) acquire(ctx context.Context) error { return t.LockContext(ctx) }

func (t *redlockContender) release(ctx context.Context) error {
	_, err := t.UnlockContext(ctx)
	return err
}

func (t *redlockContender) stop(context.Context) (err error) {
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
