package lockerr

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// ClaimantSeparator precedes the pod or host in the name of a client's claim.
const ClaimantSeparator = "--by-"

const uid = `[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`

var (
	// claimant matches the names from identity.NewClaimName. The second group is set for a pod.
	claimant = regexp.MustCompile(`^.*` + ClaimantSeparator + `(.+?)-([0-9a-f]{12}-)?` + uid + `$`)
	// sessionOwner matches the name of a session's lock.
	sessionOwner = regexp.MustCompile(`\.([^.]+)-[0-9a-f]{8}$`)
)

// LockName returns a lock name, or comma-separated names, for a message. It decodes encoded keys.
func LockName(names string) string {
	all := strings.Split(names, ",")
	for i, name := range all {
		if key, encoded := protocol.OriginalKey(name); encoded {
			all[i] = fmt.Sprintf("%s (key %q)", protocol.ParentOf(name), key)
		}
	}
	return strings.Join(all, ",")
}

// HolderName returns who is behind a hold, such as Job/nightly, Pod/worker-0 or anna@laptop. A claim or
// a session is replaced by the pod or host that has created it, where its name shows that.
func HolderName(h v1alpha1.Hold) string {
	switch {
	case protocol.InSession(h):
		if m := sessionOwner.FindStringSubmatch(h.Ref.Name); m != nil && strings.HasPrefix(h.Owner, "claim/") {
			return m[1]
		}
		h.Ref = nil
	case h.Ref != nil && h.Ref.Kind == "LockClaim":
		switch m := claimant.FindStringSubmatch(h.Ref.Name); {
		case len(m) == 0:
		case m[2] != "":
			return "Pod/" + m[1]
		default:
			return m[1]
		}
	}
	name := protocol.NameOf(h.Owner, h.Ref)
	if pod, ok := strings.CutPrefix(name, "pod/"); ok {
		return "Pod/" + pod
	}
	return name
}
