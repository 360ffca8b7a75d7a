package tokens

import (
	"fmt"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// kubectl prints tokens without rounding.
func TestLargeToken_PrintedByKubectl(t *testing.T) {
	ns := newLedgerNamespace(t)
	h, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	for _, flags := range []string{
		"", "-o json", "-o yaml", "-o jsonpath='{.status.fencingToken}'", "-o go-template='{{.status.fencingToken}}'",
		"-o custom-columns=TOKEN:.status.fencingToken",
	} {
		out := testEnv.Shell(t, t.TempDir(), ns, "kubectl get distlock ledger "+flags)
		if !strings.Contains(out, fmt.Sprint(h.Token())) {
			t.Errorf("kubectl get %s prints token %d as %s", flags, h.Token(), out)
		}
	}
}
