package lockclaim

// If a policy or a limit keeps the controller from creating a per-key lock, no lock exists that could show why. So the
// message of each waiting claim's condition quotes the rejection. This file has that format. It is only ever displayed.

import (
	"path"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// KeyRejectionLead precedes the rejection in each explanation of a key that the controller can't create.
const KeyRejectionLead = "the controller can't create it: "

// waitingLead precedes the name of the lock in a waiting claim's message.
const waitingLead = "waiting for DistLock "

// KeyRejectionMessage returns the message for a claim whose key was rejected.
func KeyRejectionMessage(key, rejection string) string {
	return waitingLead + key + ": " + KeyRejectionLead + rejection
}

// KeyRejection returns the rejection of a key that a claim quotes, or "". The claim may be nil. The quote can outlast the
// creation of the key for a moment.
func KeyRejection(c *v1alpha1.LockClaim, key string) string {
	rejected, rejection := decodeKeyRejection(c)
	if rejected != key {
		return ""
	}
	return rejection
}

// QuotesKeyRejection reports whether a claim quotes the rejection of any of its locks.
func QuotesKeyRejection(c *v1alpha1.LockClaim) bool {
	key, _ := decodeKeyRejection(c)
	return key != ""
}

// decodeKeyRejection is the inverse of KeyRejectionMessage. It returns the key without a namespace.
func decodeKeyRejection(c *v1alpha1.LockClaim) (key, rejection string) {
	granted := Condition(c)
	if granted == nil {
		return "", ""
	}
	waiting, explanation, _ := strings.Cut(granted.Message, ": ")
	rejection, isRejected := strings.CutPrefix(explanation, KeyRejectionLead)
	if !isRejected {
		return "", ""
	}
	return path.Base(strings.TrimPrefix(waiting, waitingLead)), rejection
}
