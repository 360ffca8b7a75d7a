package metrics

import (
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// endInSession returns why a hold in a session has just ended. Such a hold is never renewed, so its age says nothing. The
// controller expires it only after its session has ended, or one lease of the session after its revocation. The caller must
// hold m.mu.
func (m *Collector) endInSession(namespace string, h *holdStats, now time.Time) holdEnd {
	session := m.locks[types.NamespacedName{Namespace: namespace, Name: h.session.Name}]
	if session == nil || session.uid != h.session.UID {
		return holdEnd{expiry: byFault}
	}
	for _, heartbeat := range session.holds { // it has at most one
		hasIgnoredRevocation := !h.revokedAt.IsZero() && now.Sub(h.revokedAt) >= heartbeat.lease
		if !hasIgnoredRevocation {
			return holdEnd{}
		}
	}
	return holdEnd{expiry: byFault}
}
