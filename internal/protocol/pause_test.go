package protocol_test

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A pending pause has no position, and does not count as a waiter.
func TestDisplayedPosition_PendingPause(t *testing.T) {
	s := v1alpha1.DistLockStatus{Waiting: 20, Queue: []v1alpha1.Waiter{
		{Owner: "pause", Ref: protocol.ClaimRef(protocol.PausePrefix+"x", "x")},
		{Owner: "next", Ref: protocol.JobRef("next", "y")},
	}}
	for owner, want := range map[string]int{"pause": 0, "next": 1} {
		if place, waiting := protocol.DisplayedPosition(s, owner); place != want || waiting != 19 {
			t.Errorf("%s is at position %d of %d, want %d of 19", owner, place, waiting, want)
		}
	}
}

// The pause of a lock with the longest name still has a valid name, which differs from that of a similar lock's pause.
func TestPauseName_LongLockName(t *testing.T) {
	prefix, id := strings.Repeat("a", 252), strings.Repeat("i", 63)
	name := protocol.PauseName(prefix+"x", id)
	if problems := validation.IsDNS1123Subdomain(name); len(problems) > 0 || name == protocol.PauseName(prefix+"y", id) {
		t.Errorf("%s is invalid or not unique: %v", name, problems)
	}
}

// A pause that has no hold counts only while it is still waiting for one.
func TestPauses_WithoutHold(t *testing.T) {
	pause := protocol.PauseClaim(types.NamespacedName{Name: "a"}, "fix", "maintenance")
	if !protocol.Pauses(pause, &v1alpha1.DistLock{}) {
		t.Error("a waiting pause does not count")
	}
	pause.Status.FencingToken = 7
	lockclaim.SetCondition(pause, metav1.ConditionFalse, v1alpha1.ReasonLost, "its lock was recreated")
	if protocol.Pauses(pause, &v1alpha1.DistLock{}) {
		t.Error("a pause that has lost its hold still counts")
	}
}
