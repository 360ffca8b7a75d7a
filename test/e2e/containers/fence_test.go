package containers

import (
	"database/sql"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	_ "modernc.org/sqlite"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The sellers of examples/coupons run in separate pods. One freezes during a sale until others have held the lock.
func TestFence_RejectsFrozenProcess(t *testing.T) {
	s := newNodeFixture(t)
	s.account()
	l := s.lock("coupons")
	sell := func(name string, flags ...string) *corev1.Pod {
		p := &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: name},
			Spec:       s.pod(append([]string{"coupons", "-db=/guard/coupons.db", "-name=" + name}, flags...)...),
		}
		p.Spec.ServiceAccountName = "holder"
		p.Spec.ShareProcessNamespace = new(true) // the first process of a namespace can't stop itself
		fixture.Must(s, c.Create(t.Context(), p))
		return p
	}
	still := sell("still", "-stop")
	s.awaitLog(still, "paused")
	sellers := []*corev1.Pod{still}
	for i := range 3 {
		sellers = append(sellers, sell(fmt.Sprint("seller-", i)))
	}
	held := fixture.Await(s, c, l, "held by another one", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && strings.HasPrefix(l.Status.Holders[0].Owner, "pod/seller-")
	})
	fixture.Await(s, c, l, "handed on, when that one had sold", func(l *v1alpha1.DistLock) bool {
		return l.Status.FencingToken > held.Status.FencingToken
	})
	s.signal("CONT", still.Name)
	for _, p := range sellers {
		fixture.Await(s, c, p, "done", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodSucceeded })
	}
	if containerLog := s.containerLog(still); !strings.Contains(containerLog, "lost the lock:") || !strings.Contains(containerLog, "stale fencing token") {
		t.Errorf("the frozen seller printed %q", containerLog)
	}

	db := s.database("coupons.db")
	var sold, sales, coupons, passed int
	fixture.Must(s, db.QueryRowContext(t.Context(), "SELECT sold FROM stock").Scan(&sold))
	fixture.Must(s, db.QueryRowContext(t.Context(), "SELECT count(*), count(DISTINCT coupon) FROM sales").Scan(&sales, &coupons))
	fixture.Must(s, db.QueryRowContext(t.Context(), "SELECT count(*) FROM sales a JOIN sales b ON a.rowid + 1 = b.rowid WHERE b.token < a.token").Scan(&passed))
	if sold != 1000 || sales != 1000 || coupons != 1000 || passed > 0 {
		t.Errorf("%d sold, by %d sales of %d coupons; want 1000 each; %d with a token lower than that of the one before", sold, sales, coupons, passed)
	}
}

// database returns a copy of a database once no process has it open.
func (s *nodeFixture) database(name string) *sql.DB {
	s.Helper()
	text, err := s.defaultNode.Shell(s.Context(), "base64 "+filepath.Join(s.dir, name))
	fixture.Must(s, err)
	content, err := base64.StdEncoding.DecodeString(strings.ReplaceAll(text, "\n", ""))
	fixture.Must(s, err)
	file := filepath.Join(s.TempDir(), name)
	fixture.Must(s, os.WriteFile(file, content, 0o600))
	db, err := sql.Open("sqlite", file)
	fixture.Must(s, err)
	s.Cleanup(func() { _ = db.Close() })
	return db
}
