package view

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/memory"
	"github.com/distlock-dev/distlock/lock/internal/transport"
)

// A caller can leave after its batch was taken. It has been told that nothing was stored, so nobody would release its grant.
func TestBatch_EndedChangeIsNotApplied(t *testing.T) {
	grant := Change{Kind: Grant, Apply: func(_ *v1alpha1.DistLock, s protocol.State) (protocol.State, error) { return s, nil }}
	left := &submission{Change: grant, done: make(chan struct{})}
	stays := &submission{Change: grant}
	left.end(context.Canceled)
	_, written := new(batcher).apply([]*submission{left, stays}, version("10", "a", 7, time.Now()))
	if len(written) != 1 || written[0] != stays {
		t.Errorf("%d changes are written, want only that of the remaining caller", len(written))
	}
}

// slowCluster takes some time for each write.
type slowCluster struct {
	*memory.Cluster
	write time.Duration
}

func (c slowCluster) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodPut {
		<-time.After(c.write)
	}
	return c.Cluster.RoundTrip(req)
}

// viewOf returns a view of the lock a, which it creates.
func viewOf(t *testing.T, cluster slowCluster) *View {
	t.Helper()
	cluster.Apply("a", v1alpha1.DistLockSpec{})
	endpoint, err := transport.NewEndpoint(&rest.Config{Host: "http://view.invalid", Transport: cluster}, memory.Namespace)
	fixture.Must(t, err)
	conn, err := endpoint.Connect(nil)
	fixture.Must(t, err)
	return New(conn, "a", "client", clock.Now)
}

// granting returns a change that grants a Shared hold.
func granting(v *View, kind Kind, owner string) Change {
	return Change{Kind: kind, Conn: v.conn, Timeout: time.Minute, Apply: func(_ *v1alpha1.DistLock, s protocol.State) (protocol.State, error) {
		return s.Grant(v1alpha1.Waiter{Owner: owner, Mode: v1alpha1.Shared, Permits: 1, Client: v.client}, time.Now())
	}}
}

// A batch whose only caller has left before it starts writes nothing, and does not crash the process.
func TestCommit_CallerLeavesBeforeBatch(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		cluster := slowCluster{Cluster: memory.New()}
		v := viewOf(t, cluster)
		v.AddOwner("first")
		v.AddOwner("second") // with several holds, a batch waits for gatherTime
		ctx, cancel := context.WithTimeout(t.Context(), gatherTime/2)
		defer cancel()
		result := v.Commit(ctx, granting(v, Grant, "third"))
		<-time.After(time.Second)
		if holders := cluster.Status("a").Holders; result.Err == nil || len(holders) > 0 {
			t.Errorf("got the error %v and the holders %v", result.Err, holders)
		}
	})
}

// A standby request whose time ends during a write that fails to grant it returns, so that it can join the queue.
func TestCommit_StandbyEndsDuringConflict(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		cluster := slowCluster{Cluster: memory.New(), write: 200 * time.Millisecond}
		v := viewOf(t, cluster)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		standby := granting(v, Standby, "standby")
		standby.Until = time.Now().Add(100 * time.Millisecond)
		result := make(chan Result, 1)
		go func() { result <- v.Commit(ctx, standby) }()
		synctest.Wait()
		time.AfterFunc(50*time.Millisecond, func() { cluster.Apply("a", v1alpha1.DistLockSpec{Capacity: new(int32(1))}) })
		fixture.Must(t, v.Commit(ctx, granting(v, Release, "holder")).Err) // this kind goes first
		if err := (<-result).Err; !errors.Is(err, ErrNotWritten) {
			t.Errorf("got %v, want %v", err, ErrNotWritten)
		}
	})
}
