package examples

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The walkthrough for Go services shows the example's manifest, functions and output.
func TestOrders_DocumentedWalkthrough(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(file)
		fixture.Must(t, err)
		return string(text)
	}
	out, err := in(t, namespace(t, "orders/lock.yaml"), filepath.Join(programs, "orders"), "4711", "4712").CombinedOutput()
	if err != nil {
		t.Fatal(err, string(out))
	}
	lines := regexp.MustCompile(`.*(charging|_count).*\n`).FindAllString(string(out), -1)
	slices.Sort(lines) // the orders are charged concurrently
	output := strings.Join(lines, "")
	source := read("orders/charge.go") + read("orders/metrics.go")
	functions := regexp.MustCompile(`(?s)func (\(s shop\) charge|exportTo)\(.*?\n}\n`).FindAllString(source, -1)
	if len(functions) != 2 {
		t.Fatalf("found %d of the example's 2 documented functions", len(functions))
	}
	token := regexp.MustCompile(`token \d+`)
	page := token.ReplaceAllString(read("../docs/services/go.md"), "")
	for _, want := range append(functions, read("orders/lock.yaml"), "```text\n"+output+"```") {
		if !strings.Contains(page, token.ReplaceAllString(want, "")) {
			t.Errorf("the page lacks\n%s", want)
		}
	}
}
