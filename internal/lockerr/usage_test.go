package lockerr

import (
	"strings"
	"testing"
)

// Only Go callers get the advice about goroutines. The agent's clients have neither those nor Do.
func TestMessage_OmitsAdviceForGo(t *testing.T) {
	held := &HeldError{Lock: "ledger"}
	for _, err := range []error{Nested(held, 7), NestedOnce(held, 7)} {
		if !strings.Contains(err.Error(), "goroutine") {
			t.Errorf("a Go caller gets %q", err)
		}
		if message := Message(err, nil); strings.Contains(message, "goroutine") {
			t.Errorf("another caller gets %q", message)
		}
	}
}
