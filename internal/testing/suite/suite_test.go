package suite

import (
	"flag"
	"strings"
	"testing"
)

// Slow tests run only when they are selected.
func TestSlowTests_RunOnlyIfSelected(t *testing.T) {
	for args, want := range map[string]string{"": "_Slow$", "-test.parallel=2": "_Slow$", "-test.run=.": "", "-test.skip=Other": "Other"} {
		flags := flag.NewFlagSet("test", flag.PanicOnError)
		flags.String("test.run", "", "")
		flags.Int("test.parallel", 1, "")
		skip := flags.String("test.skip", "", "")
		_ = flags.Parse(strings.Fields(args))
		if err := setDefaults(flags); err != nil || *skip != want {
			t.Errorf("%q: skips %q with error %v, want %q", args, *skip, err, want)
		}
	}
}

type outcome struct {
	testing.TB
	verdict string
}

func (o *outcome) Skipf(string, ...any)  { o.verdict = "skip" }
func (o *outcome) Fatalf(string, ...any) { o.verdict = "fail" }

// A missing tool fails a test only in CI.
func TestMissingTool_FailsOnlyInCI(t *testing.T) {
	for ci, want := range map[string]string{"": "skip", "true": "fail"} {
		t.Setenv("CI", ci)
		got := &outcome{TB: t}
		MissingTool(got, "helm", "install it")
		if got.verdict != want {
			t.Errorf("CI=%s: got %q, want %q", ci, got.verdict, want)
		}
	}
}
