package pipelines

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// run is a started pipeline.
type run struct {
	// succeeds waits for the end of the pipeline.
	succeeds func() bool
	cancel   func()
	// timeOut imitates a timeout. It is nil if the system has its own.
	timeOut func()
}

// system starts the guide's example, whose deploy.sh exits with the code in the file result. If short is true, the
// deployment times out within about a minute.
type system func(p *project, result string, short bool) run

// testScenarios checks that however a pipeline ends, the next holder gets the lock, and only after the last write.
func testScenarios(t *testing.T, start system) {
	t.Helper()
	for _, ending := range []string{"success", "failure", "cancellation", "timeout"} {
		t.Run(ending, func(t *testing.T) {
			t.Parallel()
			p := newProject(t)
			result := p.newResult("")
			pipeline := start(p, result, ending == "timeout")
			p.awaitDeployments(1)
			next := p.queueNextHolder()
			switch {
			case ending == "success":
				p.setResult(result, "0")
			case ending == "failure":
				p.setResult(result, "1")
			case ending == "cancellation":
				pipeline.cancel()
			case pipeline.timeOut != nil:
				pipeline.timeOut()
			}
			if succeeded := pipeline.succeeds(); succeeded != (ending == "success") {
				t.Errorf("the pipeline succeeded: %t", succeeded)
			}
			if !p.succeeds(next) {
				t.Error("the next holder failed")
			}
			p.expectTwoInTurn()
		})
	}
	t.Run("contention", func(t *testing.T) {
		t.Parallel()
		p := newProject(t)
		result := p.newResult("")
		first := start(p, result, false)
		p.awaitDeployments(1)
		canceled := start(p, p.newResult("0"), false)
		p.awaitLock(1, 1)
		second := start(p, p.newResult("0"), false)
		p.awaitLock(1, 2)
		canceled.cancel()
		p.awaitLock(1, 1)
		p.setResult(result, "0")
		got := []bool{first.succeeds(), canceled.succeeds(), second.succeeds()}
		if want := []bool{true, false, true}; !slices.Equal(got, want) {
			t.Errorf("the pipelines succeeded: %v, want %v", got, want)
		}
		p.expectTwoInTurn()
	})
}

// testRevocation checks that a revoked deployment is stopped, fails its pipeline, and writes nothing after the next holder.
func testRevocation(t *testing.T, start system) {
	t.Helper()
	t.Run("revocation", func(t *testing.T) {
		t.Parallel()
		p := newProject(t)
		pipeline := start(p, p.newResult(""), false)
		p.awaitDeployments(1)
		next := p.queueNextHolder()
		p.admin("'" + env.BuildPlugin(t) + "' revoke staging")
		if pipeline.succeeds() {
			t.Error("the pipeline succeeded")
		}
		if !p.succeeds(next) {
			t.Error("the next holder failed")
		}
		p.expectTwoInTurn()
	})
}

// newResult returns a file with an exit code for deploy.sh, which keeps running while the code is empty.
func (p *project) newResult(code string) string {
	path := filepath.Join(p.t.TempDir(), "result")
	p.setResult(path, code)
	return path
}

func (p *project) setResult(path, code string) {
	fixture.Must(p.t, os.WriteFile(path, []byte(code), 0o600))
}

func (p *project) expectTwoInTurn() {
	p.t.Helper()
	p.awaitLock(0, 0)
	if tokens := p.tokens(); len(tokens) != 2 || !slices.IsSorted(tokens) {
		p.t.Errorf("the writes have the tokens %v, want one holder after the other", tokens)
	}
}
