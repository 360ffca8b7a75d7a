package attribution

import (
	"regexp"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// uids matches the UIDs at the end of an owner.
var uids = regexp.MustCompile("(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})+$")

// NameOf returns the display name of a holder or waiter: Job/nightly, or Job/reports/nightly if it is
// not in the lock's namespace. Without an object, the owner gives the name, such as anna@laptop.
func NameOf(owner string, ref *v1alpha1.ObjectRef) string {
	if ref == nil {
		return strings.TrimPrefix(uids.ReplaceAllString(owner, ""), "client/")
	}
	if namespace := protocol.NamespaceOf(ref, ""); namespace != "" {
		return ref.Kind + "/" + namespace + "/" + ref.Name
	}
	return ref.Kind + "/" + ref.Name
}

// MatchesName reports whether given is a display name, with or without its namespace. Earlier versions
// omitted the namespace.
func MatchesName(given, name string) bool {
	parts := strings.Split(name, "/")
	withoutNamespace := len(parts) == 3 && given == parts[0]+"/"+parts[2]
	return given == name || withoutNamespace
}

// MayHaveJoinedSession reports whether a hold that was recorded under one display name can now have another, if the token is the
// same. A hold that joins a session takes the name of the session's lock.
func MayHaveJoinedSession(recorded, name string) bool {
	return strings.HasPrefix(name, "DistLock/") && !strings.HasPrefix(recorded, "Job/")
}

// maxHistoryName is the maximum length of a name in a LockHistory, in characters.
const maxHistoryName = 128

// HistoryNameOf returns NameOf, truncated for a LockHistory.
func HistoryNameOf(owner string, ref *v1alpha1.ObjectRef) string {
	name := NameOf(owner, ref)
	if r := []rune(name); len(r) > maxHistoryName {
		return string(r[:maxHistoryName-1]) + "…"
	}
	return name
}
