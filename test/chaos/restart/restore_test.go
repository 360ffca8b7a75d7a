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
)

// The same backup is restored twice. The second time, it doesn't have the tokens that were
// raised after the first time.
func TestRestore_RaisedTokensExceedEarlierOnes(t *testing.T) {
	ns, backup := controlPlane.Namespace(t), filepath.Join(t.TempDir(), "etcd")
	create(t, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}})
	last := turn(t, ns, "ledger")
	whileStopped(t, func(data string) { must(t, os.CopyFS(backup, os.DirFS(data))) })
	for _, restore := range []string{"first", "second"} {
		for range 10 {
			last = turn(t, ns, "ledger")
		}
		whileStopped(t, func(data string) {
			must(t, os.RemoveAll(data))
			must(t, os.CopyFS(data, os.DirFS(backup)))
		})
		controlPlane.Shell(t, t.TempDir(), ns, env.Commands(t, "docs/operations/backup.md", "raise"))
		next := turn(t, ns, "ledger")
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
	must(t, controlPlane.Etcd.Start(t.Context()))
	must(t, controlPlane.APIServer.Start(t.Context()))
	must(t, controlPlane.ControllerManager.Start(t.Context()))
}

// turn takes a lock and releases it. It returns the token.
func turn(t *testing.T, ns, name string) int64 {
	t.Helper()
	takeLeased(t, ns, name)
	l := untilLock(t, ns, name, func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	s, err := protocol.StateOf(l)
	must(t, err)
	h := l.Status.Holders[0]
	s, err = s.Release(h.Owner, h.FencingToken, 0, time.Now())
	must(t, err)
	l.Status = s.Status
	must(t, controlPlane.Client().Status().Update(t.Context(), l))
	return h.FencingToken
}
