package quorum_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// backUp returns a copy of the cluster's etcd data.
func (c *member) backUp(t *testing.T) string {
	t.Helper()
	backup := filepath.Join(t.TempDir(), "etcd")
	c.Etcd.Stop()
	fixture.Must(t, os.CopyFS(backup, os.DirFS(c.data())))
	fixture.Must(t, c.Etcd.Start(t.Context()))
	fixture.Until(t, "the API server has reconnected to etcd", func() bool {
		return c.client.List(t.Context(), &v1alpha1.DistLockList{}) == nil
	})
	return backup
}

// restore resets the cluster to a backup.
func (c *member) restore(t *testing.T, backup string) {
	t.Helper()
	c.APIServer.Kill()
	c.Etcd.Kill()
	fixture.Must(t, os.RemoveAll(c.data()))
	fixture.Must(t, os.CopyFS(c.data(), os.DirFS(backup)))
	fixture.Must(t, c.Etcd.Start(t.Context()))
	fixture.Must(t, c.APIServer.Start(t.Context()))
}

func (c *member) data() string { return filepath.Join(c.Dir(), "etcd") }

// This documents a limitation (see docs/services/quorum.md). If restores become detectable, update that page.
func TestQuorum_RestoreWithoutProcedure_Weekly(t *testing.T) {
	// not parallel: it restores a cluster
	name, here, there := newLock(t), newSite(t), newSite(t)
	backup := members[1].backUp(t)
	here.links[2].Cut(true)
	first := acquire(t, here.quorum(t), name, lock.Lease(time.Hour)) // long enough that it does not renew meanwhile
	members[1].restore(t, backup)
	there.links[0].Cut(true)
	second := acquire(t, there.quorum(t), name)
	now := time.Now()
	if first.Context().Err() != nil || !now.Before(first.ValidUntil()) || !now.Before(second.ValidUntil()) {
		t.Errorf("the holders did not overlap: the first one is valid until %s, the second one until %s", first.ValidUntil(), second.ValidUntil())
	}
	t.Logf("two holders at a time, with the tokens %d and %d", first.Token(), second.Token())
	fixture.Must(t, second.Release(t.Context()))
	_ = first.Release(t.Context()) // the restored cluster does not know it
}

// With the documented procedure, a restored cluster admits no second holder.
func TestQuorum_RestoreWithProcedure(t *testing.T) {
	// not parallel: it restores a cluster
	const lease = fixture.SteadyLease
	name, here, there := newLock(t), newSite(t), newSite(t)
	backup := members[1].backUp(t)
	here.links[2].Cut(true)
	first := acquire(t, here.quorum(t), name, lock.Lease(lease))
	here.links[2].Cut(false)
	fixture.Until(t, "taken back", func() bool { return len(members[2].read(t, name).Status.Holders) == 1 })

	t.Log("clients wait for the longest lease, and the token is raised")
	here.links[1].Cut(true)
	there.links[1].Cut(true)
	members[1].restore(t, backup)
	faults.Pause(t.Context(), lease+2*protocol.Margin(lease))
	fixture.Until(t, "raised", func() bool { // its controller may write meanwhile
		restored := members[1].read(t, name)
		restored.Status.FencingToken = 1 + max(members[0].read(t, name).Status.FencingToken, members[2].read(t, name).Status.FencingToken)
		return members[1].client.Status().Update(t.Context(), restored) == nil
	})
	here.links[1].Cut(false)
	there.links[1].Cut(false)

	there.links[0].Cut(true)
	q := there.quorum(t)
	if _, err := q.Acquire(t.Context(), name, lock.Wait(lease/2)); !errors.Is(err, lock.ErrHeld) {
		t.Errorf("while the first holder has the lock: %v", err)
	}
	fixture.Must(t, first.Check(t.Context()))
	fixture.Must(t, first.Release(t.Context()))
	second := acquire(t, q, name)
	if second.Token() <= first.Token() {
		t.Errorf("token %d after %d", second.Token(), first.Token())
	}
	fixture.Must(t, second.Release(t.Context()))
}
