package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"path"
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
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/wait"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	// maxSessions exceeds the concurrent acquisitions of a process in every phase.
	maxSessions = 10_000
	// leasePolling is how often a waiter polls a held Lease.
	leasePolling = 100 * time.Millisecond
	// electionPolling is the default of Kubernetes and controller-runtime, as are the election's other durations.
	electionPolling = 2 * time.Second
)

// withOwnConnection gives a client a separate connection. client-go opens one for each dialer.
func withOwnConnection(config *rest.Config) *rest.Config {
	config.Dial = (&net.Dialer{}).DialContext
	return config
}

// connectLease locks a Lease with get and update, as many programs do.
func (s *testbed) connectLease(ctx context.Context, namespace string) (locker, error) {
	c, err := coordinationclient.NewForConfig(withOwnConnection(s.Config()))
	if err != nil {
		return nil, err
	}
	leases, identity := c.Leases(namespace), string(uuid.NewUUID())
	acquire := func(ctx context.Context) (func(context.Context) error, error) {
		var l *coordinationv1.Lease
		err := wait.PollUntilContextCancel(ctx, leasePolling, true, func(ctx context.Context) (_ bool, err error) {
			if l, err = leases.Get(ctx, lockName, metav1.GetOptions{}); err != nil || l.Spec.HolderIdentity != nil {
				return false, err
			}
			now := metav1.NowMicro()
			l.Spec = coordinationv1.LeaseSpec{HolderIdentity: &identity, AcquireTime: &now, RenewTime: &now, LeaseDurationSeconds: new(int32(15))}
			if l, err = leases.Update(ctx, l, metav1.UpdateOptions{}); apierrors.IsConflict(err) {
				return false, nil
			}
			return true, err
		})
		return func(ctx context.Context) error {
			l.Spec.HolderIdentity = nil
			_, err := leases.Update(ctx, l, metav1.UpdateOptions{})
			return err
		}, err
	}
	_, err = leases.Create(ctx, &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: lockName}}, metav1.CreateOptions{})
	return acquire, client.IgnoreAlreadyExists(err)
}

// connectElection uses client-go's leader election. It sets ReleaseOnCancel, without which each handover would take a
// whole lease.
func (s *testbed) connectElection(_ context.Context, namespace string) (locker, error) {
	c, err := coordinationclient.NewForConfig(withOwnConnection(s.Config()))
	acquire := func(ctx context.Context) (func(context.Context) error, error) {
		leading, ended := make(chan struct{}), make(chan struct{})
		elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
			Lock: &resourcelock.LeaseLock{
				LeaseMeta:  metav1.ObjectMeta{Namespace: namespace, Name: lockName},
				Client:     c,
				LockConfig: resourcelock.ResourceLockConfig{Identity: string(uuid.NewUUID())},
			},
			LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: electionPolling, ReleaseOnCancel: true,
			Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(context.Context) { close(leading) }, OnStoppedLeading: func() { close(ended) }},
		})
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithCancel(ctx)
		go elector.Run(ctx)
		resign := func(context.Context) error {
			cancel()
			<-ended
			return nil
		}
		select {
		case <-leading:
			return resign, nil
		case <-ended:
			return nil, errors.Join(resign(ctx), context.Cause(ctx))
		}
	}
	return acquire, err
}

// connectEtcd uses etcd's mutex directly in the API server's etcd, without authentication.
func (s *testbed) connectEtcd(ctx context.Context, namespace string) (locker, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{s.etcdURL}, Context: ctx, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	idle := make(chan *concurrency.Session, maxSessions) // concurrent acquisitions need different sessions
	acquire := func(ctx context.Context) (_ func(context.Context) error, err error) {
		var session *concurrency.Session
		select {
		case session = <-idle:
		default:
			if session, err = concurrency.NewSession(c); err != nil {
				return nil, fmt.Errorf("creating a session in etcd: %w", err)
			}
		}
		m := concurrency.NewMutex(session, path.Join("/bench", namespace, lockName))
		if err := m.Lock(ctx); err != nil {
			return nil, errors.Join(err, session.Close()) // a canceled request can leave its key behind
		}
		return func(ctx context.Context) error {
			defer func() { idle <- session }()
			return m.Unlock(ctx)
		}, nil
	}
	return acquire, nil
}

// connectRedis uses redsync's mutex on one server, with its default polling of 50 to 250 ms and no retry limit.
func connectRedis(ctx context.Context, address, namespace string) (locker, error) {
	c := redis.NewClient(&redis.Options{Addr: address})
	mutexes := redsync.New(goredis.NewPool(c))
	acquire := func(ctx context.Context) (func(context.Context) error, error) {
		m := mutexes.NewMutex(path.Join(namespace, lockName), redsync.WithTries(math.MaxInt))
		return func(ctx context.Context) error {
			_, err := m.UnlockContext(ctx)
			return err
		}, m.LockContext(ctx)
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	return acquire, nil
}

// connectZooKeeper uses the lock recipe of ZooKeeper's Go client. An acquisition can't be canceled.
func connectZooKeeper(ctx context.Context, address, namespace string) (locker, error) {
	c, _, err := zk.Connect([]string{address}, 10*time.Second, zk.WithLogInfo(false))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, c.Close)
	acquire := func(context.Context) (func(context.Context) error, error) {
		l := zk.NewLock(c, "/"+namespace+"-"+lockName, zk.WorldACL(zk.PermAll))
		return func(context.Context) error { return l.Unlock() }, l.Lock()
	}
	return acquire, nil
}
