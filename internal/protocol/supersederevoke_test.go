package protocol_test

import (
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// An older Job that has pods but no hold leaves nothing to revoke. The controller cannot apply a revocation without a Job.
func TestSupersede_OlderJobWithoutHold(t *testing.T) {
	older, newer := member("a", 1), member("b", 2)
	older.JobState = protocol.JobState{}
	observed := protocol.Observed{
		Requests: []protocol.Request{running(requestOf(older)), requestOf(newer)},
		Groups:   [][]protocol.GroupMember{{older, newer}},
	}
	_, e := protocol.Decide(lockWith(v1alpha1.DistLockSpec{}), observed, noon)
	for _, h := range e.Revoked {
		if h.Ref == nil {
			t.Errorf("revoked %+v", h)
		}
	}
}
