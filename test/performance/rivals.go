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

// leasePolling is how often a waiter looks at a Lease that somebody else has.
const leasePolling = 100 * time.Millisecond

// leaseTurn takes turns with a Lease by get and update, as many programs do by hand.
type leaseTurn struct {
	leases coordinationclient.LeaseInterface
	me     string
	held   *coordinationv1.Lease
}

// newLeaseTurn creates the Lease if there is none yet.
func newLeaseTurn(ctx context.Context, config *rest.Config, namespace, me string) (*leaseTurn, error) {
	c, err := kubernetes.NewForConfig(onItsOwn(config))
	if err != nil {
		return nil, err
	}
	t := &leaseTurn{leases: c.CoordinationV1().Leases(namespace), me: me}
	l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: lockName}}
	if _, err := t.leases.Create(ctx, l, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		return nil, err
	}
	return t, nil
}

// try takes the Lease if nobody has it.
func (t *leaseTurn) try(ctx context.Context) (bool, error) {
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

func (t *leaseTurn) acquire(ctx context.Context) error {
	return wait.PollUntilContextCancel(ctx, leasePolling, true, t.try)
}

func (t *leaseTurn) release(ctx context.Context) error {
	t.held.Spec.HolderIdentity = nil
	_, err := t.leases.Update(ctx, t.held, metav1.UpdateOptions{})
	return err
}

func (t *leaseTurn) stop(context.Context) error { return nil }

// electionTurn takes turns with client-go's leader election. It has the same durations as
// Kubernetes' own components, and as controller-runtime by default. It also has
// ReleaseOnCancel, which is to its advantage: otherwise the next one would wait until the
// lease runs out.
type electionTurn struct {
	config leaderelection.LeaderElectionConfig
	cancel context.CancelFunc
	ended  chan struct{}
}

func newElectionTurn(config *rest.Config, namespace, me string) (*electionTurn, error) {
	c, err := kubernetes.NewForConfig(onItsOwn(config))
	if err != nil {
		return nil, err
	}
	return &electionTurn{config: leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Namespace: namespace, Name: "election"},
			Client:     c.CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: me},
		},
		LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second, ReleaseOnCancel: true,
	}}, nil
}

func (t *electionTurn) acquire(ctx context.Context) error {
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

func (t *electionTurn) release(context.Context) error {
	t.cancel()
	<-t.ended
	return nil
}

func (t *electionTurn) stop(context.Context) error { return nil }

// etcdTurn takes turns with etcd's own mutex, in the etcd of the API server. There is no
// API server in between, and no authentication.
type etcdTurn struct {
	*concurrency.Mutex
	client  *clientv3.Client
	session *concurrency.Session
	prefix  string
}

func newEtcdTurn(ctx context.Context, url, name string) (*etcdTurn, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Context: ctx, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(c)
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("a session with etcd: %w", err)
	}
	return &etcdTurn{Mutex: concurrency.NewMutex(session, "/bench/"+name), prefix: "/bench/" + name, client: c, session: session}, nil
}

// beside has a session of its own later, because a mutex belongs to its session.
func (t *etcdTurn) beside() turn { return &etcdTurn{client: t.client, prefix: t.prefix} }

func (t *etcdTurn) acquire(ctx context.Context) (err error) {
	if t.session == nil {
		if t.session, err = concurrency.NewSession(t.client); err != nil {
			return fmt.Errorf("a session with etcd: %w", err)
		}
		t.Mutex = concurrency.NewMutex(t.session, t.prefix)
	}
	return t.Lock(ctx)
}

func (t *etcdTurn) release(ctx context.Context) error { return t.Unlock(ctx) }

func (t *etcdTurn) stop(context.Context) error {
	_ = t.session.Close() // otherwise it ends with its lease
	return t.client.Close()
}

// redisTurn takes turns with redsync's mutex on one server. A waiter looks again after 50
// to 250 ms, as redsync does by default, but never gives up.
type redisTurn struct {
	*redsync.Mutex
	client *redis.Client
}

func newRedisTurn(address, name string) (turn, error) {
	c := redis.NewClient(&redis.Options{Addr: address})
	return redisTurnOf(c, name), nil
}

func redisTurnOf(c *redis.Client, name string) *redisTurn {
	return &redisTurn{redsync.New(goredis.NewPool(c)).NewMutex(name, redsync.WithTries(math.MaxInt)), c}
}

func (t *redisTurn) beside() turn { return redisTurnOf(t.client, t.Name()) }

func (t *redisTurn) acquire(ctx context.Context) error { return t.LockContext(ctx) }

func (t *redisTurn) release(ctx context.Context) error {
	_, err := t.UnlockContext(ctx)
	return err
}

func (t *redisTurn) stop(context.Context) error { return t.client.Close() }

// zooKeeperTurn takes turns with the lock from ZooKeeper's recipes, as its Go client has
// it.
type zooKeeperTurn struct {
	*zk.Lock
	client *zk.Conn
	name   string
}

func newZooKeeperTurn(address, name string) (turn, error) {
	c, _, err := zk.Connect([]string{address}, 10*time.Second, zk.WithLogInfo(false))
	if err != nil {
		return nil, err
	}
	return zooKeeperTurnOf(c, name), nil
}

func zooKeeperTurnOf(c *zk.Conn, name string) *zooKeeperTurn {
	return &zooKeeperTurn{zk.NewLock(c, "/"+name, zk.WorldACL(zk.PermAll)), c, name}
}

func (t *zooKeeperTurn) beside() turn { return zooKeeperTurnOf(t.client, t.name) }

// acquire waits for its turn even if ctx ends, because Lock has no context.
func (t *zooKeeperTurn) acquire(ctx context.Context) error {
	if err := t.Lock.Lock(); err != nil || ctx.Err() == nil {
		return err
	}
	return errors.Join(context.Cause(ctx), t.Unlock())
}

func (t *zooKeeperTurn) release(context.Context) error { return t.Unlock() }

func (t *zooKeeperTurn) stop(context.Context) error {
	t.client.Close()
	return nil
}
