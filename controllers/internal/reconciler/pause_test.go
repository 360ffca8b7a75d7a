package reconciler

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A new pause counts before the lock's status has it. A claim that is renewed is no pause, so its age does not end it.
func TestFindPauses_NewPauseBesideOldClaim(t *testing.T) {
	a := newJobCluster()
	pause := protocol.PauseClaim(a.key, "fix", "maintenance")
	renewed := a.newClaim("renewed")
	renewed.CreationTimestamp.Time = a.now.Add(-time.Hour)
	renewed.Spec.RenewSeconds = new(int32(30))
	claims := map[types.UID]*v1alpha1.LockClaim{"pause": pause, "renewed": renewed}
	active, ended, err := findPauses(t.Context(), a.reconciler.newReader(a.key), a.lock, claims)
	fixture.Must(t, err)
	if len(active) != 1 || active[0] != pause || len(ended) > 0 {
		t.Errorf("%d pauses are active and %d have ended, want only the new one to be active", len(active), len(ended))
	}
}
