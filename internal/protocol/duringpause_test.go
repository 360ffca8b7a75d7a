package protocol_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The hold of a pause counts toward the limit of holders. The API server would reject every write with one more.
func TestGrantDuringPause_HolderLimit(t *testing.T) {
	s := pausedLock(v1alpha1.DistLockSpec{})
	s.Limits = protocol.Limits{Holders: 3}
	var requests []protocol.Request
	for i := range 3 {
		r := requestOf(jobNaming("fix", fmt.Sprint("j", i), i))
		r.Mode = v1alpha1.Shared
		requests = append(requests, r)
	}
	_, e := protocol.Decide(s, protocol.Observed{Requests: requests}, noon)
	if got := grantedNames(e); !slices.Equal(got, []string{"j0", "j1"}) {
		t.Errorf("granted %v, want the two Jobs that fit beside the pause", got)
	}
}

// A grant during a pause keeps the pause's reason, which is all that a user without access to its claim sees.
func TestGrantDuringPause_KeepsAttribution(t *testing.T) {
	pause, want := pauseRequest("fix").Owner, v1alpha1.Attribution{Reason: "release freeze"}
	s := pausedLock(v1alpha1.DistLockSpec{}).Attribute(map[string]v1alpha1.Attribution{pause: want})
	next, e := protocol.Decide(s, protocol.Observed{Requests: []protocol.Request{requestOf(jobNaming("fix", "hotfix", 0))}}, noon)
	if got := protocol.AttributionIn(next.Status, pause); len(e.Granted) != 1 || got != want {
		t.Errorf("granted %v, and the pause has the attribution %+v", grantedNames(e), got)
	}
}
