package protocol_test

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// The write that grants a Job also stores its work, because the Job could be edited or deleted as soon as it has started,
// and the work would then not be recorded. A name that the schema rejects is left out, or no write would succeed.
func TestPin_StoredWithGrant(t *testing.T) {
	for work, want := range map[string]string{"schema-42": "schema-42", strings.Repeat("x", 129): ""} {
		r := requestOf(member("job", 1))
		r.Once = work
		next, _ := protocol.Decide(protocol.State{Version: 100}, protocol.Observed{Requests: []protocol.Request{r}}, noon)
		if got := protocol.PinnedIn(next.Status, r.Owner); got.Owner != r.Owner || got.Once != want {
			t.Errorf("got %+v, want the work %q", got, want)
		}
	}
}
