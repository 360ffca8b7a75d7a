package queue

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// A granted claim has no queue position.
func TestQueue_GrantedClaimHasNoPosition(t *testing.T) {
	s, lock := NewIndex(), types.NamespacedName{Name: "a"}
	s.Update(lock, Entry{Kind: protocol.KindClaim, UID: "urgent", Phase: Waiting, Since: time.Unix(1, 0)})
	s.Update(lock, Entry{Kind: protocol.KindClaim, UID: "holder", Phase: Granted, Since: time.Unix(2, 0)})
	if position, total := s.Position(lock, "holder"); position != 0 || total != 1 {
		t.Errorf("got position %d of %d, want 0 of 1", position, total)
	}
}
