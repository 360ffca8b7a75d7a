package restart_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The same backup is restored twice. The second restore also loses the tokens that were raised after the first.
func TestRestore_RaisedTokensExceedEarlierOnes(t *testing.T) {
	ns, backup := controlPlane.Namespace(t), filepath.Join(t.TempDir(), "etcd")
	create(t, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}})
	last := acquireAndRelease(t, ns, "ledger")
	whileStopped(t, func(data string) { fixture.Must(t, os.CopyFS(backup, os.DirFS(data))) })
	for _, restore := range []string{"first", "second"} {
		for range 10 {
			last = acquireAndRelease(t, ns, "ledger")
		}
		whileStopped(t, func(data string) {
			fixture.Must(t, os.RemoveAll(data))
			fixture.Must(t, os.CopyFS(data, os.DirFS(backup)))
		})
		controlPlane.Shell(t, t.TempDir(), ns, env.Commands(t, "docs/operations/backup.md", "raise"))
		next := acquireAndRelease(t, ns, "ledger")
		if next <= last {
			t.Errorf("after the %s restore token %d was granted, and before it %d", restore, next, last)
		}
		last = max(last, next)
	}
}

// whileStopped stops the control plane, changes etcd's data, and starts it again.
func whileStopped(t *testing.T, do func(data string)) {
	t.Helper()
	controlPlane.ControllerManager.Stop()
	controlPlane.APIServer.Stop()
	controlPlane.Etcd.Stop()
	do(filepath.Join(controlPlane.Dir(), "etcd"))
	fixture.Must(t, controlPlane.Etcd.Start(t.Context()))
	fixture.Must(t, controlPlane.APIServer.Start(t.Context()))
	fixture.Must(t, controlPlane.ControllerManager.Start(t.Context()))
}

// acquireAndRelease acquires and releases a lock, and returns the token.
func acquireAndRelease(t *testing.T, ns, name string) int64 {
	t.Helper()
	acquireLeased(t, ns, name)
	l := untilLock(t, ns, name, func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	s, err := protocol.StateOf(l)
	fixture.Must(t, err)
	h := l.Status.Holders[0]
	s, err = s.Release(h.Owner, h.FencingToken, 0, time.Now())
	fixture.Must(t, err)
	l.Status = s.Status
	fixture.Must(t, controlPlane.Client().Status().Update(t.Context(), l))
	return h.FencingToken
}
