// Package quorum_test runs a quorum lock over three clusters that are partitioned, restarted and restored, with client
// processes that are frozen and killed.
package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fleet"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/lock"
)

// waitTimeout limits every wait.
const waitTimeout = 3 * time.Minute

// members are the clusters. DistLock runs in each of them.
var members [3]*member

type member struct {
	*env.Env
	client     client.Client
	controller *faults.Replica
}

func TestMain(m *testing.M) {
	if dir := os.Getenv(programVariable); dir != "" {
		if err := runProgram(dir); err != nil {
			fmt.Fprintln(os.Stderr, "the test program:", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	suite.IgnoreSurroundings()
	ctrl.SetLogger(logr.Discard())
	fixture.Timeout = waitTimeout
	errs := make([]error, len(members))
	var starting sync.WaitGroup
	for i := range members {
		starting.Go(func() { members[i], errs[i] = start(context.Background()) })
	}
	starting.Wait()
	code := 1
	if errors.Join(errs...) == nil {
		code = m.Run()
	}
	for i, c := range members {
		if c != nil {
			errs[i] = errors.Join(errs[i], c.controller.Stop(), c.Stop())
		}
	}
	if err := errors.Join(errs...); err != nil {
		fmt.Fprintln(os.Stderr, "starting and stopping three clusters:", err)
		return 1
	}
	return code
}

// start starts a cluster with DistLock and its controller.
func start(ctx context.Context) (*member, error) {
	e, err := env.Start(ctx, env.WithoutJobs)
	if err != nil {
		return nil, err
	}
	controller, err := faults.NewReplica(ctx, e.Cluster, faults.ReplicaOptions{Flags: []string{env.WithoutWebhook}})
	if err != nil {
		return nil, errors.Join(err, e.Stop())
	}
	return &member{Env: e, client: e.Client(), controller: controller}, controller.Start(ctx)
}

// newLock creates a lock in all clusters, and returns its name. The clusters' tokens differ widely, as they do between
// clusters of different ages.
func newLock(t *testing.T) string {
	t.Helper()
	name := strings.ToLower(strings.NewReplacer("/", "-", "_", "-").Replace(t.Name()))
	for i, c := range members {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}
		fixture.Must(t, c.client.Create(t.Context(), l))
		l.Status.FencingToken = int64(3-i) * 1_000_000
		fixture.Must(t, c.client.Status().Update(t.Context(), l))
	}
	return name
}

func (c *member) read(t *testing.T, name string) *v1alpha1.DistLock {
	t.Helper()
	l := &v1alpha1.DistLock{}
	fixture.Must(t, c.client.Get(t.Context(), client.ObjectKey{Namespace: "default", Name: name}, l))
	return l
}

// site is a location for programs, with a link to each cluster.
type site struct {
	links       [3]*fleet.Link
	kubeconfigs [3]string
}

func newSite(t *testing.T) *site {
	t.Helper()
	s, dir := &site{}, t.TempDir()
	for i, c := range members {
		config, err := clientcmd.LoadFromFile(c.Kubeconfig())
		fixture.Must(t, err)
		for _, at := range config.Clusters {
			s.links[i], err = fleet.NewLink(t.Context(), at.Server)
			fixture.Must(t, err)
			at.Server = s.links[i].URL()
		}
		t.Cleanup(s.links[i].Close)
		s.kubeconfigs[i] = filepath.Join(dir, fmt.Sprint(i))
		fixture.Must(t, clientcmd.WriteToFile(*config, s.kubeconfigs[i]))
	}
	return s
}

// quorum returns a Quorum that connects from this site.
func (s *site) quorum(t *testing.T) *lock.Quorum {
	t.Helper()
	q, stop, err := connect(s.kubeconfigs[:])
	fixture.Must(t, err)
	t.Cleanup(func() {
		for _, l := range s.links {
			l.Cut(false)
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), waitTimeout)
		defer cancel()
		if err := stop(ctx); err != nil {
			t.Errorf("closing the clients: %v", err)
		}
	})
	return q
}

// connect returns a Quorum, and a function that closes its clients.
func connect(kubeconfigs []string) (q *lock.Quorum, stop func(context.Context) error, err error) {
	clients := make([]*lock.Client, len(kubeconfigs))
	for i, file := range kubeconfigs {
		config, err := clientcmd.BuildConfigFromFlags("", file)
		if err != nil {
			return nil, nil, err
		}
		if clients[i], err = lock.NewClient(config, lock.Namespace("default")); err != nil {
			return nil, nil, err
		}
	}
	q, err = lock.NewQuorum(clients...)
	return q, func(ctx context.Context) error {
		var errs []error
		for _, c := range clients {
			if err := c.Close(ctx); !errors.Is(err, lock.ErrNotHeld) { // the hold in a partitioned cluster may have ended earlier
				errs = append(errs, err)
			}
		}
		return errors.Join(errs...)
	}, err
}

// hasWaiter reports whether a lock has a waiter.
func (c *member) hasWaiter(t *testing.T, name string) bool {
	t.Helper()
	claims := &v1alpha1.LockClaimList{}
	fixture.Must(t, c.client.List(t.Context(), claims))
	return slices.ContainsFunc(claims.Items, func(c v1alpha1.LockClaim) bool { return c.Spec.LockName == name })
}
