package revoke

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Without OWNER, revoke selects the one Job that is running during a pause, and does not choose between several.
func TestChoose_JobDuringPause(t *testing.T) {
	first := v1alpha1.Hold{Owner: "first", Mode: v1alpha1.Shared, Ref: protocol.JobRef("first", "1")}
	second := v1alpha1.Hold{Owner: "second", Mode: v1alpha1.Shared, Ref: protocol.JobRef("second", "2")}
	pause := v1alpha1.Hold{Owner: "pause", Mode: v1alpha1.Exclusive, Ref: protocol.ClaimRef(protocol.PauseName("ledger", "fix"), "3")}
	for name, c := range map[string]struct {
		holds []v1alpha1.Hold
		all   bool
		want  string // empty for an error
	}{
		"one Job":        {holds: []v1alpha1.Hold{first, pause}, want: "first"},
		"two Jobs":       {holds: []v1alpha1.Hold{first, second, pause}},
		"only the pause": {holds: []v1alpha1.Hold{pause}, want: "pause"},
		"all holds":      {holds: []v1alpha1.Hold{first, pause}, all: true, want: "first pause"},
	} {
		u := &diagnosis.Usage{Lock: &v1alpha1.DistLock{Status: v1alpha1.DistLockStatus{Holders: c.holds}}}
		chosen, err := (&revokeOptions{all: c.all}).choose(u, nil)
		var owners []string
		for _, h := range chosen {
			owners = append(owners, h.Owner)
		}
		if got := strings.Join(owners, " "); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, c.want)
		}
	}
}
