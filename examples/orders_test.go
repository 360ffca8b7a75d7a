package examples

import (
	"os"
	"path/filepath"
	"regexp"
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
	output := strings.Join(regexp.MustCompile(`.*(charging|_count).*\n`).FindAllString(string(out), -1), "")
	functions := regexp.MustCompile(`(?s)func (charge|exportTo)\(.*?\n}\n`).FindAllString(read("orders/main.go"), -1)
	token := regexp.MustCompile(`token \d+`)
	page := token.ReplaceAllString(read("../docs/tasks/go.md"), "")
	for _, want := range append(functions, read("orders/lock.yaml"), "```text\n"+output+"```") {
		if !strings.Contains(page, token.ReplaceAllString(want, "")) {
			t.Errorf("the page lacks\n%s", want)
		}
	}
}
