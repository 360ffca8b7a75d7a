package attribution

import (
	"regexp"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const uid = `[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`

var (
	// claimant matches the names from identity.NewClaimName. The second group is set for a pod.
	claimant = regexp.MustCompile(`^.*` + ClaimantSeparator + `(.+?)-([0-9a-f]{12}-)?` + uid + `$`)
	// sessionOwner matches the name of a session's lock.
	sessionOwner = regexp.MustCompile(`\.([^.]+)-[0-9a-f]{8}$`)
)

// RequesterName is NameOf, except that a client's claim is replaced by its pod or user.
func RequesterName(owner string, ref *v1alpha1.ObjectRef) string {
	isLocalClaim := ref != nil && ref.Kind == "LockClaim" && protocol.NamespaceOf(ref, "") == ""
	if isLocalClaim {
		return HolderName(v1alpha1.Hold{Owner: owner, Ref: ref})
	}
	return NameOf(owner, ref)
}

// HolderName returns who is behind a hold, such as Job/nightly, Pod/worker-0 or anna@laptop. A claim or
// a session is replaced by the pod or user that has created it, where its name shows that.
func HolderName(h v1alpha1.Hold) string {
	switch {
	case protocol.InSession(h):
		if m := sessionOwner.FindStringSubmatch(h.Ref.Name); m != nil && strings.HasPrefix(h.Owner, "claim/") {
			return clientName(m[1])
		}
		h.Ref = nil
	case h.Ref != nil && h.Ref.Kind == "LockClaim":
		switch m := claimant.FindStringSubmatch(h.Ref.Name); {
		case len(m) == 0:
		case m[2] != "":
			return "Pod/" + m[1]
		default:
			return clientName(m[1])
		}
	}
	name := NameOf(h.Owner, h.Ref)
	if pod, ok := strings.CutPrefix(name, "pod/"); ok {
		return "Pod/" + pod
	}
	if strings.HasPrefix(h.Owner, "client/") && h.Ref == nil {
		return clientName(ClientLabel(name)) // the same as if it had waited
	}
	return name
}
