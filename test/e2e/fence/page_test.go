package fence

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/test/framework/database"
)

// page returns the text of the transactions page.
func page(t *testing.T) string {
	t.Helper()
	tree, err := assets.Root()
	fixture.Must(t, err)
	text, err := os.ReadFile(filepath.Join(tree, "docs", "services", "transactions.md"))
	fixture.Must(t, err)
	return string(text)
}

// The transactions page has the table definitions that the package uses.
func TestFence_DocumentedTableDefinitions(t *testing.T) {
	text := strings.Join(strings.Fields(page(t)), " ")
	for _, d := range []fence.Dialect{fence.PostgreSQL, fence.MySQL, fence.SQLite} {
		if ddl := strings.Join(strings.Fields(d.DDL()), " "); ddl == "" || !strings.Contains(text, ddl) {
			t.Errorf("docs/services/transactions.md lacks %s", ddl)
		}
	}
}

// documentedScript runs the named script from the page with several tokens, starting from a stored token of 7. program
// is the database client that the script calls.
func documentedScript(t *testing.T, s database.Server, d *testDatabase, name, program string, environment ...string) {
	t.Helper()
	found := regexp.MustCompile("(?s)<!-- " + name + ": run by test/e2e/fence -->\n```sh\n(.*?)```").FindStringSubmatch(page(t))
	if found == nil {
		t.Fatalf("docs/services/transactions.md has no script %q", name)
	}
	if !s.Has(program) {
		suite.MissingTool(t, "/"+program, "install the client of the database")
	}
	d.exec(t, "CREATE TABLE ledger (id BIGINT PRIMARY KEY, total BIGINT NOT NULL, token BIGINT NOT NULL)")
	d.exec(t, "INSERT INTO ledger VALUES (1, 0, 7)")
	d.expectAccepted(t, "ledger", 7)
	asItIs := strings.Replace(found[1], "total = total + 100", "total = total", 1)
	// The syntax error fails the commit after the other statements have run.
	failedCommit := strings.Replace(found[1], "COMMIT", "COMMIT AND FAIL", 1)
	dir := filepath.Dir(s.Glob(program))
	environment = append(s.Command(t.Context(), program).Env, environment...)
	for _, row := range []struct {
		script, token string
		writes        bool
		total         int64
	}{
		{found[1], "7", true, 100},
		{found[1], "6", false, 100},
		{found[1], "8", true, 200},
		{found[1], "7", false, 200},
		{found[1], "", false, 200},
		{asItIs, "8", true, 200}, // a write that changes nothing is not stale
		{asItIs, "7", false, 200},
		{failedCommit, "9", false, 200},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", row.script)
		cmd.Env = slices.Concat(environment, []string{"DISTLOCK_FENCING_TOKEN=" + row.token, "PATH=" + dir + ":" + os.Getenv("PATH")})
		out, err := cmd.CombinedOutput()
		if (err == nil) != row.writes {
			t.Errorf("token %q: %v\n%s", row.token, err, out)
		}
		var total int64
		if err := d.QueryRowContext(t.Context(), "SELECT total FROM ledger").Scan(&total); err != nil || total != row.total {
			t.Errorf("after token %q the total is %d, %v; want %d", row.token, total, err, row.total)
		}
	}
}
