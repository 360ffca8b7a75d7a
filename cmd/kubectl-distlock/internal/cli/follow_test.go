package cli

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/watches/watchestest"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// The limits that the manual states.
const (
	changeNoticeLimit = 12 * time.Second
	outageNoticeLimit = 15 * time.Second
)

type followFunc func(context.Context, *Cluster, func(runtime.Object) bool) error

// subcommands has each way in which a subcommand follows the lock ledger.
var subcommands = map[string]followFunc{
	"acquire": func(ctx context.Context, c *Cluster, done func(runtime.Object) bool) error {
		return c.Follow(ctx, &v1alpha1.DistLockList{}, done)
	},
	"list": func(ctx context.Context, c *Cluster, done func(runtime.Object) bool) error {
		return c.FollowAll(ctx, &v1alpha1.DistLockList{}, done)
	},
	"wait": func(ctx context.Context, c *Cluster, done func(runtime.Object) bool) error {
		return c.FollowLockToAcquire(ctx, "ledger", func(l *v1alpha1.DistLock) bool { return done(l) })
	},
}

// transcript has a subcommand's messages, and a line for each version that it has seen.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (r *transcript) Write(text []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(text)
}

func (r *transcript) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.String()
}

// expectAfter waits, and then checks how often a text has been printed.
func (r *transcript) expectAfter(t *testing.T, d time.Duration, text string, times int) {
	t.Helper()
	retry.Sleep(t.Context(), d)
	if n := strings.Count(r.String(), text); n != times {
		t.Errorf("after %s, %q was printed %d times, want %d:\n%s", d, text, n, times, r)
	}
}

// startFollowing follows the lock of a healthy server for a while.
func startFollowing(t *testing.T, follow followFunc) (*watchestest.Server, *transcript) {
	t.Helper()
	server := watchestest.NewServer()
	said := &transcript{}
	c := &Cluster{Plugin: New(genericiooptions.IOStreams{ErrOut: said}, ""), WithWatch: server, Config: &rest.Config{}}
	go func() {
		_ = follow(t.Context(), c, func(found runtime.Object) bool {
			c.Infof("version %s", versionOf(found))
			return false
		})
	}()
	retry.Sleep(t.Context(), 20*time.Second)
	return server, said
}

// While reads work, a subcommand passes on each change once and in time, and reports no outage.
func TestFollow_FaultyWatches(t *testing.T) {
	for name, follow := range subcommands {
		for _, fault := range watchestest.WatchFaults {
			t.Run(name+"/"+string(fault), func(t *testing.T) {
				virtualtime.Run(t, func(t *testing.T) {
					server, said := startFollowing(t, follow)
					server.SetFault(fault)
					for range 20 {
						said.expectAfter(t, changeNoticeLimit, "version "+server.Change(), 1)
						said.expectAfter(t, 700*time.Millisecond, "up to date", 0)
					}
				})
			})
		}
	}
}

// A pod among thousands sends two requests a minute, and notices a change despite a stalled watch cache.
func TestFollowInCrowd_StalledCache(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		server, said := startFollowing(t, func(ctx context.Context, c *Cluster, done func(runtime.Object) bool) error {
			return c.FollowInCrowd(ctx, &v1alpha1.DistLockList{}, done)
		})
		server.SetFault(watchestest.StalledCache)
		before := server.Counts().All
		said.expectAfter(t, time.Minute, "version "+server.Change(), 1)
		if n := server.Counts().All - before; n != 2 {
			t.Errorf("it sent %d requests", n)
		}
	})
}

// A subcommand reports an outage once and in time, sends few requests during it, and then catches up.
func TestFollow_Outage(t *testing.T) {
	for name, follow := range subcommands {
		for _, fault := range watchestest.Outages {
			t.Run(name+"/"+string(fault), func(t *testing.T) {
				virtualtime.Run(t, func(t *testing.T) {
					server, said := startFollowing(t, follow)
					server.SetFault(fault)
					before := server.Counts().All
					version := server.Change()
					said.expectAfter(t, outageNoticeLimit, "not up to date", 1)
					said.expectAfter(t, time.Minute, "not up to date", 1)
					if n := server.Counts().All - before; n > 45 {
						t.Errorf("it sent %d requests", n)
					}
					server.SetFault(watchestest.Healthy)
					said.expectAfter(t, changeNoticeLimit, "version "+version, 1)
					said.expectAfter(t, 0, "up to date again", 1)
				})
			})
		}
	}
}

// A deleted lock is reported once, and not as an outage.
func TestFollowLockToAcquire_LockIsDeleted(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		server, said := startFollowing(t, subcommands["wait"])
		server.Remove()
		said.expectAfter(t, time.Minute, "no longer exists", 1)
		said.expectAfter(t, time.Second, "version "+server.Change(), 1)
		said.expectAfter(t, 0, "up to date", 0)
	})
}

// Only a pod's connection to its own cluster is known to have no proxy.
func TestIsOwnCluster_ByHost(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "own.example")
	t.Setenv("KUBERNETES_SERVICE_PORT", "443")
	for host, want := range map[string]bool{"https://own.example:443": true, "https://proxy.example:443": false} {
		c := &Cluster{Config: &rest.Config{Host: host}}
		if got := c.isOwnCluster(); got != want {
			t.Errorf("%s: got %t, want %t", host, got, want)
		}
	}
}
