package protocol_test

import (
	"fmt"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Everyone who can read a lock sees its attributions, so it must not reveal what another namespace is doing.
func TestAttribute_OtherNamespace(t *testing.T) {
	guest := v1alpha1.Hold{Owner: "guest", Ref: protocol.MarkRef(protocol.ClaimRef("report", "1"), false, "billing")}
	s := protocol.State{Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{guest}}}
	s = s.Attribute(map[string]v1alpha1.Attribution{guest.Owner: {Reason: "refund for order 4711"}})
	if len(s.Status.Attributions) > 0 {
		t.Errorf("the lock shows %+v", s.Status.Attributions)
	}
}

// The schema rejects a status with too many attributions, so the lock could grant nothing more.
func TestAttribute_ManyHolders(t *testing.T) {
	var s protocol.State
	byOwner := map[string]v1alpha1.Attribution{}
	for i := range v1alpha1.MaxAttributions + 1 {
		owner := fmt.Sprint("reader-", i)
		s.Status.Holders = append(s.Status.Holders, v1alpha1.Hold{Owner: owner})
		byOwner[owner] = v1alpha1.Attribution{Reason: "backup"}
	}
	if got := len(s.Attribute(byOwner).Status.Attributions); got != v1alpha1.MaxAttributions {
		t.Errorf("got %d attributions, want %d", got, v1alpha1.MaxAttributions)
	}
}
