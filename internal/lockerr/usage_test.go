package lockerr

import (
	"strings"
	"testing"
)

// Only Go callers get the advice about goroutines. The agent's clients have neither those nor Do.
func TestMessage_OmitsAdviceForGo(t *testing.T) {
	for _, err := range []error{Nested("ledger", 7), NestedOnce("ledger", 7)} {
		if !strings.Contains(err.Error(), "goroutine") {
			t.Errorf("a Go caller gets %q", err)
		}
		if message := Message(err, nil); strings.Contains(message, "goroutine") {
			t.Errorf("another caller gets %q", message)
		}
	}
}
