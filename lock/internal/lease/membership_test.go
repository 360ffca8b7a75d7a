package lease

import "testing"

// Each event leads from each membership to the listed one. Only a renewal that proves the hold unbound frees it from its
// session.
func TestMembership_Transitions(t *testing.T) {
	for name, c := range map[string]struct {
		from                            membership
		endsWithSession                 bool
		sent, stored, rejected, unbound membership
	}{
		"individual": {from: individual, sent: leaving, stored: individual, rejected: individual, unbound: individual},
		"eligible":   {from: eligible, sent: joining, stored: eligible, rejected: individual, unbound: eligible},
		"joining":    {from: joining, endsWithSession: true, sent: joining, stored: bound, rejected: leaving, unbound: joining},
		"bound":      {from: bound, endsWithSession: true, sent: bound, stored: bound, rejected: bound, unbound: bound},
		"leaving":    {from: leaving, endsWithSession: true, sent: leaving, stored: bound, rejected: leaving, unbound: individual},
	} {
		if got := c.from.endsWithSession(); got != c.endsWithSession {
			t.Errorf("%s ends with its session: %t", name, got)
		}
		for e, want := range map[membershipEvent]membership{bindingSent: c.sent, bindingStored: c.stored, renewalRejected: c.rejected, renewedUnbound: c.unbound} {
			if got := c.from.after(e); got != want {
				t.Errorf("%s after event %d: got membership %d, want %d", name, e, got, want)
			}
		}
	}
}
