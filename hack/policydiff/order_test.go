package policydiff

import (
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// In the API server, check-request names any one of several misplaced keys. With ordered loops, it always names the first.
func TestCompileOrdered_SeveralMisplacedKeys(t *testing.T) {
	r := newJob(object{"distlock.dev/lock": "ledger"})
	set(r.Object, []string{"spec", "template", "metadata", "annotations"}, object{"distlock.dev/ahead": "1m", "distlock.dev/mode": "Shared"})
	checkRequest := must(t, loadCurrent)["check-request"]
	messagesOf := func(e *evaluator, err error) []string {
		fixture.Must(t, err)
		messages := sets.New[string]()
		for range 300 { // Go begins with the second of two keys in one of eight loops
			messages.Insert(e.evaluate(t.Context(), r).Violations[0].Message)
		}
		return sets.List(messages)
	}

	unordered := messagesOf(compile(checkRequest))
	ordered := messagesOf(compileOrdered(checkRequest))

	if len(unordered) != 2 || len(ordered) != 1 || ordered[0] != unordered[0] {
		t.Errorf("the messages are %q, and with ordered loops %q", unordered, ordered)
	}
}
