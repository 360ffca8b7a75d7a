//go:build linux

package integration

// Scripts are tested as the protocol is: random commands run against the API server and against a model, which must agree on
// each exit code and on the stored claims. The methods of scriptModel are the specification.

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"pgregory.net/rapid"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The test has a fixed seed, unless RAPID_SEED or -rapid.seed selects another, as the weekly workflow does. It makes one
// long check, because rapid would leave out further ones when the timeout of the tests is near.
func init() {
	if seed := flag.Lookup("rapid.seed").Value; seed.String() == "0" {
		_ = seed.Set("1")
	}
	if checks := flag.Lookup("rapid.checks").Value; checks.String() == "100" {
		_ = checks.Set("1")
	}
}

// modelScript is a script. All scripts have the same credentials, and each names its claim after itself.
type modelScript struct {
	name       string
	ci         string // the variables of its CI system, or empty
	onTerminal bool   // a person answers each question with no
}

var modelScripts = []modelScript{
	{name: "cron"},
	{name: "manual", onTerminal: true},
	{name: "github", ci: "GITHUB_ACTIONS=true GITHUB_SERVER_URL=https://git.example GITHUB_REPOSITORY=shop/db GITHUB_RUN_ID=7"},
	{name: "jenkins", ci: "BUILD_TAG=jenkins-shop-7 BUILD_URL=https://ci.example/job/shop/7/"},
}

// looksLike reports whether the plugin takes two scripts for one caller.
func (s modelScript) looksLike(other modelScript) bool { return s.ci == other.ci }

// The locks are mutexes. A command can also name typoLock, which does not exist.
var modelLocks = []string{"db", "files"}

const typoLock = "flies"

// spelling is how DISTLOCK_CLAIM names a script's last claim.
type spelling string

const (
	unset       spelling = "unset"
	asPrinted   spelling = "as printed"
	withKind    spelling = "lockclaim/NAME"
	withoutKind spelling = "NAME"
)

// scriptCommand is a command line in a script's environment.
type scriptCommand struct {
	by    modelScript
	claim spelling
	verb  string
	locks []string // empty for resume --all, and for a command that only DISTLOCK_CLAIM directs

	id, reason             string
	overwrite, timed, wait bool
}

type pauseKey struct{ lock, id string }

type modelPause struct {
	reason string
	timed  bool
}

type modelHold struct {
	by       modelScript
	extended bool
}

// scriptModel is what the cluster must store. The method for a subcommand applies it, and returns its exit code.
type scriptModel struct {
	pauses map[pauseKey]modelPause
	holds  map[string]modelHold // by lock
}

func (m scriptModel) pause(c scriptCommand) int {
	hasPause := func(lock string) bool { return m.hasPause(lock, c.id) }
	isBusy := func(lock string) bool { return m.isHeld(lock) && m.namedLock(c) != lock }
	switch {
	case c.id == "":
		return cli.ExitUsage
	case slices.Contains(c.locks, typoLock):
		return cli.ExitNoLock
	case !c.overwrite && slices.ContainsFunc(c.locks, hasPause):
		return cli.ExitHeld
	case c.wait && slices.ContainsFunc(c.locks, isBusy):
		return cli.ExitTimedOut
	}
	for _, lock := range c.locks {
		m.pauses[pauseKey{lock, c.id}] = modelPause{reason: cmp.Or(c.reason, c.id), timed: c.timed}
	}
	return 0
}

func (m scriptModel) resume(c scriptCommand) int {
	before := len(m.pauses)
	all := len(c.locks) == 0
	maps.DeleteFunc(m.pauses, func(key pauseKey, _ modelPause) bool {
		return key.id == c.id && (all || slices.Contains(c.locks, key.lock))
	})
	switch ended := before - len(m.pauses); {
	case c.id == "":
		return cli.ExitUsage
	case slices.Contains(c.locks, typoLock):
		return cli.ExitNoLock
	case ended == 0 || ended < len(c.locks):
		return cli.ExitLost
	}
	return 0
}

func (m scriptModel) acquire(c scriptCommand) int {
	switch lock := c.locks[0]; {
	case lock == typoLock:
		return cli.ExitNoLock
	case m.lockOf(c.by) != "": // a retry does not adopt the claim of the failed attempt
		return cli.ExitFailed
	case !m.isFree(lock):
		return cli.ExitHeld
	}
	m.holds[c.locks[0]] = modelHold{by: c.by}
	return 0
}

func (m scriptModel) extend(c scriptCommand) int {
	switch {
	case c.claim == unset:
		return cli.ExitUsage
	case m.namedLock(c) == "":
		return cli.ExitLost
	}
	m.holds[m.namedLock(c)] = modelHold{by: c.by, extended: true}
	return 0
}

// release ends only the hold that DISTLOCK_CLAIM names.
func (m scriptModel) release(c scriptCommand) int {
	named := m.namedLock(c)
	switch byLock := len(c.locks) > 0; {
	case named != "" && (!byLock || c.locks[0] == named):
		delete(m.holds, named)
		return 0
	case m.namesEndedHold(c):
		return cli.ExitLost
	case byLock && c.locks[0] == typoLock:
		return cli.ExitNoLock
	case byLock && c.by.onTerminal && m.looksOwn(c):
		return cli.ExitFailed // the person has declined
	}
	return cli.ExitUsage
}

// run shares only the hold that DISTLOCK_CLAIM names, and requests no new one after that has ended. The scripts do not
// set DISTLOCK_NAME, so an ended hold can have been of any lock.
func (m scriptModel) run(c scriptCommand) int {
	mightBeOwn := c.by.ci == "" && m.looksOwn(c)
	switch lock := c.locks[0]; {
	case m.namesEndedHold(c):
		return cli.ExitLost
	case lock == typoLock:
		return cli.ExitNoLock
	case m.namedLock(c) == lock || m.isFree(lock):
		return 0
	case mightBeOwn:
		return cli.ExitUsage
	}
	return cli.ExitHeld
}

// passTime ends every hold, and every pause that has an end time.
func (m scriptModel) passTime() {
	clear(m.holds)
	maps.DeleteFunc(m.pauses, func(_ pauseKey, p modelPause) bool { return p.timed })
}

func (m scriptModel) hasPause(lock, id string) bool {
	_, found := m.pauses[pauseKey{lock, id}]
	return found
}

func (m scriptModel) isHeld(lock string) bool { return m.holds[lock] != modelHold{} }

func (m scriptModel) isFree(lock string) bool { return !m.isHeld(lock) && !m.isPaused(lock) }

func (m scriptModel) isPaused(lock string) bool {
	return slices.ContainsFunc(modelIDs, func(id string) bool { return m.hasPause(lock, id) })
}

// lockOf returns the lock that a script holds, or "".
func (m scriptModel) lockOf(s modelScript) string {
	for lock, h := range m.holds {
		if h.by == s {
			return lock
		}
	}
	return ""
}

// namedLock returns the lock whose hold a command's DISTLOCK_CLAIM names, or "".
func (m scriptModel) namedLock(c scriptCommand) string {
	if c.claim == unset {
		return ""
	}
	return m.lockOf(c.by)
}

func (m scriptModel) namesEndedHold(c scriptCommand) bool {
	return c.claim != unset && m.lockOf(c.by) == ""
}

func (m scriptModel) looksOwn(c scriptCommand) bool {
	return m.isHeld(c.locks[0]) && m.holds[c.locks[0]].by.looksLike(c.by)
}

// The rest of this file generates commands, and runs them.

var (
	modelIDs   = []string{"restore", "freeze"}
	modelVerbs = map[string]func(scriptModel, scriptCommand) int{
		"pause": scriptModel.pause, "resume": scriptModel.resume, "acquire": scriptModel.acquire,
		"extend": scriptModel.extend, "release": scriptModel.release, "run": scriptModel.run,
	}
)

// evenIndex is evenly distributed, unlike rapid's numbers, which prefer small values.
var evenIndex = rapid.Custom(func(t *rapid.T) (index int) {
	for range 6 {
		index *= 2
		if rapid.Bool().Draw(t, "bit") {
			index++
		}
	}
	return index
})

func oneOf[T any](t *rapid.T, label string, values ...T) T {
	return values[evenIndex.Draw(t, label)%len(values)]
}

// drawCommand prefers commands that can change the model.
func drawCommand(t *rapid.T, m scriptModel) scriptCommand {
	lock := oneOf(t, "lock", "db", "db", "db", "files", "files", "files", typoLock)
	c := scriptCommand{
		by:    oneOf(t, "script", modelScripts...),
		claim: oneOf(t, "claim", unset, asPrinted, withKind, withoutKind),
		verb:  oneOf(t, "verb", "pause", "pause", "resume", "acquire", "acquire", "acquire", "acquire", "extend", "release", "run"),
		locks: []string{lock},
	}
	if m.isHeld(lock) && oneOf(t, "by the holder", false, true) {
		c.by = m.holds[lock].by
		c.verb = oneOf(t, "holder's verb", c.verb, "pause", "extend", "release", "run")
	}
	if m.isPaused(lock) {
		c.verb = oneOf(t, "verb during a pause", c.verb, c.verb, "pause", "resume", "resume")
	}
	switch c.verb {
	case "pause":
		c.locks = oneOf(t, "locks", c.locks, c.locks, modelLocks, []string{"db", typoLock})
		c.id = oneOf(t, "id", slices.Concat(modelIDs, modelIDs, modelIDs, []string{""})...)
		c.reason = oneOf(t, "reason", "", "by "+c.by.name)
		c.overwrite = oneOf(t, "overwrite", false, true)
		c.timed = oneOf(t, "timed", false, true)
		c.wait = oneOf(t, "wait", false, true)
	case "resume":
		c.locks = oneOf(t, "locks", c.locks, nil, modelLocks)
		c.id = oneOf(t, "id", slices.Concat(modelIDs, modelIDs, modelIDs, []string{"", "restor"})...)
	case "release":
		c.locks = oneOf(t, "locks", c.locks, nil)
	case "extend":
		c.locks = nil
	}
	return c
}

// modelExitCodes has every exit code that the model has for each subcommand.
var modelExitCodes = map[string][]int{
	"pause":   {0, cli.ExitUsage, cli.ExitNoLock, cli.ExitHeld, cli.ExitTimedOut},
	"resume":  {0, cli.ExitUsage, cli.ExitNoLock, cli.ExitLost},
	"acquire": {0, cli.ExitFailed, cli.ExitNoLock, cli.ExitHeld},
	"extend":  {0, cli.ExitUsage, cli.ExitLost},
	"release": {0, cli.ExitFailed, cli.ExitUsage, cli.ExitNoLock, cli.ExitLost},
	"run":     {0, cli.ExitUsage, cli.ExitNoLock, cli.ExitHeld, cli.ExitLost},
}

// situation is a command's outcome in the model.
type situation struct {
	verb string
	code int
	// holder is the script that holds the command's lock, if it looks like the command's own.
	holder string
}

func (m scriptModel) situationOf(c scriptCommand) situation {
	trial := scriptModel{pauses: maps.Clone(m.pauses), holds: maps.Clone(m.holds)}
	s := situation{verb: c.verb, code: modelVerbs[c.verb](trial, c)}
	if len(c.locks) > 0 && m.looksOwn(c) {
		s.holder = m.holds[c.locks[0]].by.name
	}
	return s
}

// missingSituations returns the situations that a test must still reach: each exit code of each subcommand, and a run
// that may not share the hold of the script on a terminal.
func missingSituations(reached sets.Set[situation]) []situation {
	missing := sets.New(situation{verb: "run", code: cli.ExitUsage, holder: "manual"})
	for verb, codes := range modelExitCodes {
		for _, code := range codes {
			missing.Insert(situation{verb: verb, code: code})
		}
	}
	for s := range reached {
		missing.Delete(s, situation{verb: s.verb, code: s.code})
	}
	return missing.UnsortedList()
}

// drawNovelCommand prefers a command whose situation has not been reached.
func drawNovelCommand(t *rapid.T, m scriptModel, reached sets.Set[situation]) (c scriptCommand) {
	for range 150 {
		c = drawCommand(t, m)
		if !reached.Has(m.situationOf(c)) {
			break
		}
	}
	return c
}

func (c scriptCommand) args() []string {
	args := slices.Concat([]string{c.verb}, c.locks)
	addIf := func(condition bool, flags ...string) {
		if condition {
			args = append(args, flags...)
		}
	}
	addIf(c.id != "", "--id", c.id)
	addIf(c.reason != "", "--reason", c.reason)
	addIf(c.overwrite, "--overwrite")
	addIf(c.timed, "--for", "1h")
	addIf(c.wait, "--wait", "1ms")
	addIf(c.verb == "pause" && !c.wait, "--no-wait")
	addIf(c.verb == "resume" && len(c.locks) == 0, "--all")
	addIf(c.verb == "acquire", "--claim", c.by.name, "--for", "1h", "--no-wait")
	addIf(c.verb == "extend", "--for", "3h")
	addIf(c.verb == "run", "--reentrant", "--no-wait", "--", "true")
	return args
}

// scriptCluster runs commands in one namespace.
type scriptCluster struct {
	t       *testing.T
	ns      string
	handles map[string]string // what acquire has last printed for each script
}

func (s scriptCluster) run(c scriptCommand) result {
	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	defer cancel()
	plugin := process(s.t, s.ns, c.args()...)
	cmd := exec.CommandContext(ctx, plugin.Path, plugin.Args[1:]...)
	claim := map[spelling]string{
		unset:       "",
		asPrinted:   cmp.Or(s.handles[c.by.name], s.ns+"/"+c.by.name+"/earlier"),
		withKind:    "lockclaim/" + c.by.name,
		withoutKind: c.by.name,
	}[c.claim]
	cmd.Env = slices.Concat(plugin.Env, plainTerminal, strings.Fields(c.by.ci), []string{enclosing.ClaimEnv + "=" + claim})
	var out, messages bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &messages
	if c.by.onTerminal {
		keyboard, tty := openTerminal(s.t)
		defer func() { _, _ = tty.Close(), keyboard.Close() }()
		go func() { _, _ = io.Copy(io.Discard, keyboard) }()
		sendKeys(s.t, keyboard, "n\n")
		cmd.Stdin = tty
		cmd.Stderr = tty
	}
	_ = cmd.Run() // the result has the exit code
	if c.verb == "acquire" && cmd.ProcessState.Success() {
		s.handles[c.by.name] = claimant.Handle(claimNamed(s.t, s.ns, c.by.name))
	}
	return result{out: out.String(), err: messages.String(), code: cmd.ProcessState.ExitCode()}
}

// passTime lets the controller end each claim that has an end time.
func (s scriptCluster) passTime() {
	for _, claim := range claimsIn(s.t, s.ns) {
		if !lockclaim.IsPause(claim) || !lockclaim.PauseEnd(claim).IsZero() {
			expire(s.t, claim)
		}
	}
}

// stored returns the model that the claims stand for.
func (s scriptCluster) stored() scriptModel {
	m := scriptModel{pauses: map[pauseKey]modelPause{}, holds: map[string]modelHold{}}
	for _, claim := range claimsIn(s.t, s.ns) {
		lock := claim.Spec.LockName
		if id, isPause := strings.CutPrefix(claim.Name, "distlock-pause-"+lock+"."); isPause {
			m.pauses[pauseKey{lock, id}] = modelPause{reason: lockclaim.PauseReason(claim), timed: !lockclaim.PauseEnd(claim).IsZero()}
			continue
		}
		by := slices.IndexFunc(modelScripts, func(script modelScript) bool { return script.name == claim.Name })
		if by < 0 || m.isHeld(lock) || !lockclaim.IsHolding(claim) {
			lock = "unexpected claim " + claim.Name
		}
		m.holds[lock] = modelHold{by: modelScripts[max(by, 0)], extended: lockclaim.HoldFor(claim) > 2*time.Hour}
	}
	return m
}

// settle waits until each lock shows exactly its claims, so that the next command has only one right outcome.
func (s scriptCluster) settle(m scriptModel) {
	claims := claimsIn(s.t, s.ns)
	for _, lock := range modelLocks {
		want := sets.New[types.UID]()
		for _, claim := range claims {
			if claim.Spec.LockName == lock {
				want.Insert(claim.UID)
			}
		}
		untilLock(s.t, s.ns, lock, "as the model says", func(l *v1alpha1.DistLock) bool {
			var refs []*v1alpha1.ObjectRef
			for _, w := range l.Status.Queue {
				refs = append(refs, w.Ref)
			}
			for _, h := range l.Status.Holders {
				refs = append(refs, h.Ref)
			}
			hasOthers := slices.ContainsFunc(refs, func(ref *v1alpha1.ObjectRef) bool { return ref == nil || !want.Has(ref.UID) })
			return !hasOthers && len(refs) == len(want) && (!m.isHeld(lock) || heldBy(m.holds[lock].by.name)(l))
		})
	}
}

func claimsIn(t *testing.T, ns string) (claims []*v1alpha1.LockClaim) {
	t.Helper()
	list := &v1alpha1.LockClaimList{}
	fixture.Must(t, admin.List(t.Context(), list, client.InNamespace(ns)))
	for i := range list.Items {
		claims = append(claims, &list.Items[i])
	}
	return claims
}

// expire moves the end time of a pause or a reservation to now, and waits until the controller has deleted it.
func expire(t *testing.T, claim *v1alpha1.LockClaim) {
	t.Helper()
	patch := client.MergeFrom(claim.DeepCopy())
	if lockclaim.IsPause(claim) {
		lockclaim.SetPauseEnd(claim, time.Now())
	} else {
		claim.Annotations[v1alpha1.HoldForAnnotation] = "1s"
	}
	fixture.Must(t, admin.Patch(t.Context(), claim, patch))
	fixture.AwaitGone(t, admin, claim)
}

// checkScripts runs a sequence of commands, and fails if situations are still missing after it.
func checkScripts(t *testing.T, steps int) {
	t.Helper()
	var reached sets.Set[situation]
	rapid.Check(t, func(random *rapid.T) {
		cluster := scriptCluster{t: t, ns: testEnv.Namespace(t), handles: map[string]string{}}
		for _, lock := range modelLocks {
			lockIn(t, cluster.ns, lock)
		}
		m := cluster.stored()
		reached = sets.New[situation]()
		var c scriptCommand
		for step := range steps {
			if isRetry := step > 0 && oneOf(random, "retry", false, false, false, false, false, true); !isRetry {
				c = drawNovelCommand(random, m, reached)
			}
			if step%4 == 3 && oneOf(random, "time passes", false, false, false, true) {
				random.Log("the end times pass")
				m.passTime()
				cluster.passTime()
				cluster.settle(m)
			}
			random.Logf("%s, with DISTLOCK_CLAIM %s: %s", c.by.name, c.claim, cli.ShellWords(c.args()))
			reached.Insert(m.situationOf(c))
			want := modelVerbs[c.verb](m, c)
			if !slices.Contains(modelExitCodes[c.verb], want) {
				random.Fatalf("modelExitCodes lacks the code %d for %s", want, c.verb)
			}
			if got := cluster.run(c); got.code != want {
				random.Fatalf("exit code %d, want %d:\n%s%s", got.code, want, got.out, got.err)
			}
			if got := cluster.stored(); !maps.Equal(got.pauses, m.pauses) || !maps.Equal(got.holds, m.holds) {
				random.Fatalf("the cluster has %+v, want %+v", got, m)
			}
			cluster.settle(m)
		}
	})
	if missing := missingSituations(reached); len(missing) > 0 {
		t.Errorf("the commands have not reached %+v", missing)
	}
}

// Scripts that share credentials, on a terminal and in pipelines, with retries, typos and expired times, behave as the model does.
func TestScripts_MatchModel(t *testing.T) {
	t.Parallel()
	checkScripts(t, 150)
}

func TestScripts_MatchModel_Weekly(t *testing.T) {
	t.Parallel()
	checkScripts(t, 1000)
}
