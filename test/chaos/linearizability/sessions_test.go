package linearizability

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

// sessions is the per-key parent of the workers' sessions.
const sessions = "sessions"

// noSessions is the finding for a run in which no hold joined a session.
const noSessions = "no hold was bound to a session, so sessions were not tested"

// sessionLocks are held long enough to be renewed, which is when a hold joins a session. Each worker requests two.
var sessionLocks = []string{"long0", "long1", "long2", "long3"}

// inSession reports whether a hold is bound to a session.
func inSession(h v1alpha1.Hold) bool { return h.Ref != nil && h.Ref.Kind == "DistLock" }

// countSessionHolds returns the number of holds that joined a session, and the number of sessions.
func countSessionHolds(versions []invariants.Version) (holds, sessions int) {
	owners, refs := map[string]bool{}, map[types.UID]bool{}
	for _, v := range versions {
		l, ok := v.Object.(*v1alpha1.DistLock)
		if !ok {
			continue
		}
		for _, h := range l.Status.Holders {
			if inSession(h) {
				owners[h.Owner], refs[h.Ref.UID] = true, true
			}
		}
	}
	return len(owners), len(refs)
}

// silentWatchFault is a fault that revokes all holds in sessions while their workers' watches are blocked. The holders must stop
// without seeing the revocation.
func (s *testbed) silentWatchFault(class string) fault {
	return fault{class, 4 * lease, func(ctx context.Context, lasts time.Duration, _ int) error {
		s.awaitSession(ctx)
		if err := os.WriteFile(s.silenceFile(), nil, 0o600); err != nil {
			return err
		}
		_ = s.inSessions(ctx, func(l *v1alpha1.DistLock) error {
			l.Status.Holders[0].RevokeTime = new(metav1.NowMicro())
			return s.Client().Status().Update(ctx, l)
		})
		faults.Pause(ctx, lasts)
		return os.Remove(s.silenceFile())
	}}
}

// awaitSession returns when a hold is bound to a session, or ctx ends.
func (s *testbed) awaitSession(ctx context.Context) {
	_ = fixture.Retry(ctx, func(ctx context.Context) error {
		return s.inSessions(ctx, func(*v1alpha1.DistLock) error { return nil })
	})
}

// silenceFile returns the path of a file that blocks these watches while it exists.
func (s *testbed) silenceFile() string { return filepath.Join(s.Dir(), "silence") }

// inSessions calls f with each lock whose hold is bound to a session. It fails if there is none.
func (s *testbed) inSessions(ctx context.Context, f func(*v1alpha1.DistLock) error) error {
	var locks v1alpha1.DistLockList
	if err := s.Client().List(ctx, &locks); err != nil {
		return err
	}
	none := errors.New("no hold is bound to a session")
	for _, l := range locks.Items {
		if slices.ContainsFunc(l.Status.Holders, inSession) && f(&l) == nil {
			none = nil
		}
	}
	return none
}
