package lockerr

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/printable"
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

// hostSeparator replaces the @ of USER@HOST in a label.
const hostSeparator = "--at-"

var notInLabels = regexp.MustCompile("[^a-z0-9]+")

// Label returns a name as a DNS label without consecutive hyphens.
func Label(name string) string { return shortLabel(name, 63) }

func shortLabel(name string, length int) string {
	name = notInLabels.ReplaceAllString(strings.ToLower(name), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), length)], "-"), "client")
}

// ClientLabel returns USER@HOST, or only a host, as a DNS label from which HolderName recovers both parts.
func ClientLabel(userAndHost string) string {
	at := strings.LastIndexByte(userAndHost, '@')
	if at < 0 {
		return Label(userAndHost)
	}
	return shortLabel(userAndHost[:at], 18) + hostSeparator + shortLabel(userAndHost[at+1:], 40)
}

// clientName reverses ClientLabel, as far as that is possible.
func clientName(label string) string { return strings.Replace(label, hostSeparator, "@", 1) }

// LockName returns a lock name, or comma-separated names, for a message. It decodes encoded keys.
func LockName(names string) string {
	all := strings.Split(names, ",")
	for i, name := range all {
		if key, encoded := protocol.OriginalKey(name); encoded {
			all[i] = fmt.Sprintf("%s (key %s)", protocol.ParentOf(name), printable.Quote(key))
		}
	}
	return strings.Join(all, ",")
}

// RequesterName is attribution.NameOf, except that a client's claim is replaced by its pod or user.
func RequesterName(owner string, ref *v1alpha1.ObjectRef) string {
	isLocalClaim := ref != nil && ref.Kind == "LockClaim" && protocol.NamespaceOf(ref, "") == ""
	if isLocalClaim {
		return HolderName(v1alpha1.Hold{Owner: owner, Ref: ref})
	}
	return attribution.NameOf(owner, ref)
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
	name := attribution.NameOf(h.Owner, h.Ref)
	if pod, ok := strings.CutPrefix(name, "pod/"); ok {
		return "Pod/" + pod
	}
	if strings.HasPrefix(h.Owner, "client/") && h.Ref == nil {
		return clientName(ClientLabel(name)) // the same as if it had waited
	}
	return name
}
