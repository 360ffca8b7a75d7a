package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/go-zookeeper/zk"
	"github.com/redis/go-redis/v9"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/utils/ptr"
)

// leasePolling is how often a waiter polls a held Lease.
const leasePolling = 100 * time.Millisecond

// leaseContender locks a Lease with get and update, as many programs do.
type leaseContender struct {
	leases coordinationclient.LeaseInterface
	me     string
	held   *coordinationv1.Lease
}

// newLeaseContender creates the Lease if there is none yet.
func newLeaseContender(ctx context.Context, config *rest.Config, namespace, me string) (*leaseContender, error) {
	c, err := kubernetes.NewForConfig(withOwnConnection(config))
	if err != nil {
		return nil, err
	}
	t := &leaseContender{leases: c.CoordinationV1().Leases(namespace), me: me}
	l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: lockName}}
	if _, err := t.leases.Create(ctx, l, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		return nil, err
	}
	return t, nil
}

// try acquires the Lease if it is free.
func (t *leaseContender) try(ctx context.Context) (bool, error) {
	l, err := t.leases.Get(ctx, lockName, metav1.GetOptions{})
	if err != nil || ptr.Deref(l.Spec.HolderIdentity, "") != "" {
		return false, err
	}
	now := metav1.NowMicro()
	l.Spec.HolderIdentity, l.Spec.AcquireTime, l.Spec.RenewTime, l.Spec.LeaseDurationSeconds = &t.me, &now, &now, new(int32(15))
	if t.held, err = t.leases.Update(ctx, l, metav1.UpdateOptions{}); apierrors.IsConflict(err) {
		return false, nil
	}
	return err == nil, err
}

func (t *leaseContender) acquire(ctx context.Context) error {
	return wait.PollUntilContextCancel(ctx, leasePolling, true, t.try)
}

func (t *leaseContender) release(ctx context.Context) error {
	t.held.Spec.HolderIdentity = nil
	_, err := t.leases.Update(ctx, t.held, metav1.UpdateOptions{})
	return err
}

func (t *leaseContender) stop(context.Context) error { return nil }

// electionContender uses client-go's leader election with the default durations of Kubernetes and controller-runtime. It
// sets ReleaseOnCancel, without which each handover would take a whole lease.
type electionContender struct {
	config leaderelection.LeaderElectionConfig
	cancel context.CancelFunc
	ended  chan struct{}
}

func newElectionContender(config *rest.Config, namespace, me string) (*electionContender, error) {
	c, err := kubernetes.NewForConfig(withOwnConnection(config))
	if err != nil {
		return nil, err
	}
	return &electionContender{config: leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Namespace: namespace, Name: "election"},
			Client:     c.CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: me},
		},
		LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second, ReleaseOnCancel: true,
	}}, nil
}

func (t *electionContender) acquire(ctx context.Context) error {
	leads := make(chan struct{})
	config := t.config
	config.Callbacks = leaderelection.LeaderCallbacks{OnStartedLeading: func(context.Context) { close(leads) }, OnStoppedLeading: func() {}}
	elector, err := leaderelection.NewLeaderElector(config)
	if err != nil {
		return err
	}
	ctx, t.cancel = context.WithCancel(ctx)
	t.ended = make(chan struct{})
	go func() {
		defer close(t.ended)
		elector.Run(ctx)
	}()
	select {
	case <-leads:
		return nil
	case <-t.ended:
		return context.Cause(ctx)
	}
}

func (t *electionContender) release(context.Context) error {
	t.cancel()
	<-t.ended
	return nil
}

func (t *electionContender) stop(context.Context) error { return nil }

// etcdContender uses etcd's mutex directly in the API server's etcd, without authentication.
type etcdContender struct {
	*concurrency.Mutex
	client  *clientv3.Client
	session *concurrency.Session
	prefix  string
}

func newEtcdContender(ctx context.Context, url, name string) (*etcdContender, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Context: ctx, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(c)
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("a session with etcd: %w", err)
	}
	return &etcdContender{Mutex: concurrency.NewMutex(session, "/bench/"+name), prefix: "/bench/" + name, client: c, session: session}, nil
}

// newSibling returns a sibling, which later gets its own session because a mutex belongs to one.
func (t *etcdContender) newSibling() contender {
	return &etcdContender{client: t.client, prefix: t.prefix}
}

func (t *etcdContender) acquire(ctx context.Context) (err error) {
	if t.session == nil {
		if t.session, err = concurrency.NewSession(t.client); err != nil {
			return fmt.Errorf("a session with etcd: %w", err)
		}
		t.Mutex = concurrency.NewMutex(t.session, t.prefix)
	}
	return t.Lock(ctx)
}

func (t *etcdContender) release(ctx context.Context) error { return t.Unlock(ctx) }

func (t *etcdContender) stop(context.Context) error {
	_ = t.session.Close() // otherwise it ends with its lease
	return t.client.Close()
}

// redisContender uses redsync's mutex on one server, with its default polling of 50 to 250 ms and no retry limit.
type redisContender struct {
	*redsync.Mutex
	client *redis.Client
}

func newRedisContender(address, name string) (contender, error) {
	c := redis.NewClient(&redis.Options{Addr: address})
	return redisContenderOf(c, name), nil
}

func redisContenderOf(c *redis.Client, name string) *redisContender {
	return &redisContender{redsync.New(goredis.NewPool(c)).NewMutex(name, redsync.WithTries(math.MaxInt)), c}
}

func (t *redisContender) newSibling() contender { return redisContenderOf(t.client, t.Name()) }

func (t *redisContender) acquire(ctx context.Context) error { return t.LockContext(ctx) }

func (t *redisContender) release(ctx context.Context) error {
	_, err := t.UnlockContext(ctx)
	return err
}

func (t *redisContender) stop(context.Context) error { return t.client.Close() }

// zooKeeperContender uses the lock recipe of ZooKeeper's Go client.
type zooKeeperContender struct {
	*zk.Lock
	client *zk.Conn
	name   string
}

func newZooKeeperContender(address, name string) (contender, error) {
	c, _, err := zk.Connect([]string{address}, 10*time.Second, zk.WithLogInfo(false))
	if err != nil {
		return nil, err
	}
	return zooKeeperContenderOf(c, name), nil
}

func zooKeeperContenderOf(c *zk.Conn, name string) *zooKeeperContender {
	return &zooKeeperContender{zk.NewLock(c, "/"+name, zk.WorldACL(zk.PermAll)), c, name}
}

func (t *zooKeeperContender) newSibling() contender { return zooKeeperContenderOf(t.client, t.name) }

// acquire ignores ctx, because Lock takes no context.
func (t *zooKeeperContender) acquire(ctx context.Context) error {
	if err := t.Lock.Lock(); err != nil || ctx.Err() == nil {
		return err
	}
	return errors.Join(context.Cause(ctx), t.Unlock())
}

func (t *zooKeeperContender) release(context.Context) error { return t.Unlock() }

func (t *zooKeeperContender) stop(context.Context) error {
	t.client.Close()
	return nil
}
