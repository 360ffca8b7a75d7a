package queue

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

func TestAGrantedClaimHasNoPosition(t *testing.T) {
	s, lock := New(), types.NamespacedName{Name: "a"}
	s.Update(lock, Contender{Kind: Claim, UID: "urgent", Phase: Waiting, Since: time.Unix(1, 0)})
	s.Update(lock, Contender{Kind: Claim, UID: "holder", Phase: Granted, Since: time.Unix(2, 0)})
	if position, of := s.Position(lock, "holder"); position != 0 || of != 1 {
		t.Errorf("got position %d of %d, want 0 of 1", position, of)
	}
}
