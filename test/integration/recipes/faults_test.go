//go:build linux

package recipes

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

type fault string

const (
	failure      fault = "failure"       // a command fails before its effect
	lostResponse fault = "lost-response" // a command fails after its effect
	failedWork   fault = "failed-work"
	sigterm      fault = "sigterm"       // to the script alone
	sigtermGroup fault = "sigterm-group" // to its process group
	sigkill      fault = "sigkill"       // to all its processes, after SIGTERM
	revocation   fault = "revocation"
	endOfHold    fault = "end-of-hold"
	restart      fault = "restart" // the work fails, and a user restarts its stage after the pipeline has ended
)

var allFaults = []fault{failure, lostResponse, failedWork, sigterm, sigtermGroup, sigkill, revocation, endOfHold, restart}

// stopTime is how long the work continues after a fault, unless it is killed or the competitor gets the lock. On a slow
// machine, a recipe that releases too early can therefore go unnoticed, but a correct one cannot fail.
const stopTime = 2 * time.Second

// The names under which testdata/step reports the work, and a command that runs until its script ends.
const (
	workStep   = "work"
	daemonStep = "daemon"
)

// step is a call in an attempt.
type step struct {
	name       string // the command and the number of its call, as in release-1
	command    string
	isHeld     bool // the recipe has the lock
	afterFault bool
}

// injection is a fault at the step with a name. The zero value injects nothing.
type injection struct {
	fault fault
	step  string
	// The first fault runs the script's trap, which then gets trapFault at trapStep. Both are empty for a single fault.
	trapFault fault
	trapStep  string
}

func (i injection) String() string {
	first := string(i.fault) + "@" + i.step
	if i.trapFault == "" {
		return first
	}
	return first + "," + string(i.trapFault) + "@" + i.trapStep
}

// injectionsInTrap returns an interruption with each failure of each command that has followed it in an attempt. A trap
// also runs without a fault, but then its work has already ended. Only a command's first call counts, because the number
// of calls in a loop depends on timing.
func injectionsInTrap(interruption injection, steps []step) (all []injection) {
	seen := sets.New(workStep)
	for _, s := range steps {
		if !s.afterFault || seen.Has(s.command) {
			continue
		}
		seen.Insert(s.command)
		for _, f := range []fault{failure, lostResponse} {
			all = append(all, injection{fault: interruption.fault, step: interruption.step, trapFault: f, trapStep: s.name})
		}
	}
	return all
}

// injectionsAt returns each fault at each step that it fits.
func (r recipe) injectionsAt(steps []step) (all []injection) {
	for _, s := range steps {
		isWork := strings.HasPrefix(s.name, workStep)
		fits := map[fault]bool{
			failure:      !isWork,
			lostResponse: !isWork,
			failedWork:   isWork,
			sigterm:      true,
			sigtermGroup: true,
			sigkill:      true,
			revocation:   s.isHeld,
			endOfHold:    s.isHeld,
			restart:      isWork && r.pipeline != nil,
		}
		for _, f := range allFaults {
			if fits[f] {
				all = append(all, injection{fault: f, step: s.name})
			}
		}
	}
	// The commands of a pipe start in any order.
	slices.SortStableFunc(all, func(a, b injection) int { return strings.Compare(a.step, b.step) })
	return all
}

// call is the connection to one process of testdata/step.
type call struct {
	net.Conn
	lines *bufio.Reader
}

// read returns the next line, or "" if the process has ended.
func (c call) read() string {
	line, _ := c.lines.ReadString('\n') // the result shows an error
	return strings.TrimSpace(line)
}

func (c call) answer(words ...any) {
	_, _ = fmt.Fprintln(c, words...) // the process may have been killed
}

// serve decides what happens to a call.
func (a *attempt) serve(ctx context.Context, c call) error {
	command := c.read()
	if command == "" {
		return nil
	}
	f, err := a.beginStep(ctx, command)
	if err != nil {
		return err
	}
	if command == workStep {
		return a.serveWork(ctx, c, f)
	}
	return a.serveCommand(ctx, c, f, command == daemonStep)
}

// beginStep records a step, and returns the fault that is due at it, or "".
func (a *attempt) beginStep(ctx context.Context, command string) (fault, error) {
	isHeld := false
	if a.injection == (injection{}) && a.competitor != nil {
		competitorHolds, err := a.competitor.holds(ctx)
		if err != nil {
			return "", err
		}
		isHeld = !competitorHolds
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.calls[command]++
	name := fmt.Sprint(command, "-", a.calls[command])
	a.steps = append(a.steps, step{name: name, command: command, isHeld: isHeld, afterFault: a.hasFault.Load()})
	if a.hasFault.Load() && name == a.injection.trapStep {
		a.wasInjectedInTrap.Store(true)
		return a.injection.trapFault, nil
	}
	if name != a.injection.step || a.wasInjected.Swap(true) {
		return "", nil
	}
	a.hasFault.Store(true)
	return a.injection.fault, nil
}

func (a *attempt) serveCommand(ctx context.Context, c call, f fault, isDaemon bool) error {
	switch {
	case f == failure:
		c.answer("fail")
	case f == lostResponse && isDaemon:
		c.answer("discard-output")
	case f == lostResponse:
		c.answer("run-and-fail", a.timeout())
	case f == sigkill:
		if !isDaemon {
			c.answer("run-and-hang", a.timeout())
			c.read()
		}
		a.stage().terminateShell()
		return a.stage().kill(ctx)
	default:
		if err := a.disturb(ctx, f); err != nil {
			return err
		}
		c.answer("run", a.timeout())
	}
	return nil
}

// timeout replaces the timeout of kubectl wait. It is short if the awaited state may never come.
func (a *attempt) timeout() time.Duration {
	isDueInJob := slices.Contains(a.recipe.jobSteps, a.injection.step) && !a.wasInjected.Load()
	jobWillFail := isDueInJob && slices.Contains([]fault{failure, lostResponse, failedWork, revocation, endOfHold}, a.injection.fault)
	if jobWillFail || a.hasFault.Load() {
		return 2 * stopTime
	}
	return fixture.Timeout
}

// disturb injects the faults that come from outside the script. It sends the SIGTERM that precedes SIGKILL.
func (a *attempt) disturb(ctx context.Context, f fault) error {
	switch f {
	case sigterm, sigkill:
		a.stage().terminateShell()
	case sigtermGroup:
		a.stage().terminateGroup()
	case revocation:
		return a.revoke(ctx)
	case endOfHold:
		return a.endHold(ctx)
	case failure, lostResponse, failedWork, restart:
	}
	return nil
}

func (a *attempt) revoke(ctx context.Context) error {
	if _, err := a.competitor.holds(ctx); err != nil { // the recipe's claim may still be waiting
		return err
	}
	out, err := exec.CommandContext(ctx, a.path("real", "kubectl-distlock"), "revoke", a.lock.Name, "--all", "--kubeconfig", a.path("kubeconfig")).CombinedOutput()
	if err != nil {
		return fmt.Errorf("revoke: %w: %s", err, out)
	}
	return nil
}

func (a *attempt) endHold(ctx context.Context) error {
	if _, err := a.competitor.holds(ctx); err != nil { // the recipe's claim may still be waiting
		return err
	}
	if err := endHolds(ctx, a.lock, func(*v1alpha1.LockClaim) bool { return true }); err != nil {
		return err
	}
	_, err := a.competitor.holds(ctx)
	return err
}

// serveWork lets the work run, and checks that it has the lock until its end.
func (a *attempt) serveWork(ctx context.Context, c call, f fault) error {
	a.hasWorked.Store(true)
	turns := a.turns()
	if turns > a.turnsBefore+1 {
		a.report(workAfterTurn)
	}
	if a.needsRepair.Swap(true) && a.recipe.isMaintenance && turns > a.turnsBefore {
		a.report(openedTooSoon)
	}
	alive, ended := context.WithCancel(ctx)
	defer ended()
	var exitCode string
	go func() {
		exitCode = c.read()
		ended()
	}()

	if err := a.disturb(ctx, f); err != nil {
		return err
	}
	a.continueAfterFault(alive)
	if f == sigkill {
		if err := a.stage().kill(ctx); err != nil {
			return err
		}
		a.continueAfterFault(alive) // in a Job, it survives
	}
	isUnprotected, err := a.competitorHolds(ctx)
	if err != nil {
		return err
	}
	isUnprotected = isUnprotected || a.turns() > turns

	if f == failedWork || f == restart {
		c.answer(1)
	} else {
		c.answer(0)
	}
	<-alive.Done()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// Only a response proves that the work was still running when the competitor had the lock.
	if exitCode != "" && isUnprotected {
		a.report(overlap)
	}
	if exitCode == "0" {
		a.needsRepair.Store(false)
		a.hasSucceeded.Store(!isUnprotected)
	}
	return nil
}

// continueAfterFault returns when the work has been killed, the competitor has the lock, or stopTime has passed. One of
// the first two must happen to the work of a revoked lease, so stopTime does not apply to it.
func (a *attempt) continueAfterFault(alive context.Context) {
	if !a.hasFault.Load() || a.injection.fault == failedWork || a.injection.fault == restart {
		return
	}
	limit := stopTime
	if a.injection.fault == revocation && a.recipe.hasLease {
		limit = fixture.Timeout
	}
	ctx, cancel := context.WithTimeout(alive, limit)
	defer cancel()
	_ = watchLock(ctx, a.lock, func(l *v1alpha1.DistLock) (bool, error) { return isHeldByCompetitor(l), nil }) // the caller reads the lock
}
