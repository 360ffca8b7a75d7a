// Command bench measures DistLock on local control planes, and prints the results.
//
// The controller runs as a process with its service account, a real kube-controller-manager creates pods, and this
// program acts as the kubelet. A "process" is a client with its own connections.
//
// Each phase records named series of samples. The tables and the bounds are computed from their medians. Whatever is
// compared is sampled side by side, so that other load affects it equally: other locks, other queues, and the baseline
// version on a second control plane (see hack/bench.sh).
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/log"
)

// phase is one measurement.
type phase struct {
	name    string
	measure func(context.Context, *testbed) error
	// shared phases run on one control plane, because they leave nothing running.
	shared bool
	// optional phases run only if -only names them.
	optional bool
}

// phases lists all phases, in order.
var phases = []phase{
	{name: "rounds", measure: measureRounds},
	{name: "waiting", measure: measureWaiting},
	{name: "size", measure: measureSize},
	{name: "idle", measure: measureIdle},
	{name: "kills", measure: measureKills},
	{name: "many", measure: measureMany, shared: true},
	{name: "client", measure: measureUncontended, shared: true},
	{name: "newkey", measure: measureNewKey, shared: true},
	{name: "handover", measure: measureHandover, shared: true},
	{name: "drain", measure: measureDrain, shared: true},
	{name: "hot", measure: measureHot, shared: true},
	{name: fsyncPhase, measure: measureWithFsync},
	{name: "gate", measure: measureGate},
	{name: "waiters", measure: measureWaiters},
	{name: "holders", measure: measureHolders},
	{name: "locks", measure: measureLocks},
	{name: "sessions", measure: measureSessions},
	{name: "queued", measure: measureQueued},
	{name: "scale", measure: measureScale},
	{name: "large", measure: measureLargeObjects},
	{name: "namespaces", measure: measureNamespaces},
	{name: "keys", measure: measureKeys},
	{name: "quorum", measure: measureQuorum},
	{name: "kueue", measure: measureKueue, optional: true}, // it builds Kueue
}

// fsyncPhase is the phase in which every store syncs its disk. The names of its series begin with fsyncPrefix.
const fsyncPhase, fsyncPrefix = "fsync", "fsync-"

// measureWithFsync repeats the phases that compare DistLock with other locks.
func measureWithFsync(ctx context.Context, s *testbed) error {
	return errors.Join(measureUncontended(ctx, s), measureHandover(ctx, s), measureHot(ctx, s))
}

func main() {
	var names []string
	for _, p := range phases {
		names = append(names, p.name)
	}
	with := settings{results: newResults()}
	only := flag.String("only", "", "phases to run, separated by commas: "+strings.Join(names, ", ")+"; by default all but kueue")
	asDocs := flag.Bool("docs", false, "also update the tables of docs/reference/performance.md")
	flag.IntVar(&with.n, "n", 200, "samples per figure; also scales the duration of the other phases")
	flag.StringVar(&with.dir, "dir", "", "directory in which to keep the control planes' data and logs; by default a temporary one")
	flag.BoolVar(&with.peers, "peers", true, "also measure other locks, and LocalTurns")
	flag.Parse()
	chosen, err := choose(*only)
	if flag.NArg() > 0 || with.n < 1 || err != nil {
		progressf("-n must be positive, -only must name known phases, and no arguments are accepted; see -help")
		os.Exit(2)
	}
	klog.SetLogger(logr.Discard()) // each leader election logs a lot
	log.SetLogger(logr.Discard())
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err = run(ctx, chosen, *asDocs, with)
	stop()
	if err != nil {
		progressf("%v", err)
		os.Exit(1)
	}
}

// choose returns the phases with these names, in order. Without names, it returns all that are not optional.
func choose(only string) ([]phase, error) {
	if only == "" {
		return slices.DeleteFunc(slices.Clone(phases), func(p phase) bool { return p.optional }), nil
	}
	named := strings.Split(only, ",")
	chosen := slices.DeleteFunc(slices.Clone(phases), func(p phase) bool { return !slices.Contains(named, p.name) })
	if len(chosen) != len(named) {
		return nil, fmt.Errorf("%q names an unknown phase", only)
	}
	return chosen, nil
}

// run measures the phases and reports the results, even if some phases fail or ctx ends.
func run(ctx context.Context, chosen []phase, asDocs bool, with settings) (err error) {
	loadBefore := load()
	for _, together := range groupByTestbed(chosen) {
		if err = errors.Join(err, measureAll(ctx, together, with)); ctx.Err() != nil {
			break
		}
	}
	machine := describeMachine(with, loadBefore)
	if asDocs {
		err = errors.Join(err, document(machine, with.results.tables()))
	}
	return errors.Join(err, printTables(os.Stdout, machine, with.results.tables()))
}

// groupByTestbed groups the phases by the control plane on which they are measured.
func groupByTestbed(chosen []phase) (groups [][]phase) {
	for i, p := range chosen {
		if i == 0 || !p.shared || !chosen[i-1].shared {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], p)
	}
	return groups
}

// measureAll measures phases on a new testbed.
func measureAll(ctx context.Context, together []phase, with settings) (err error) {
	with.fsync = together[0].name == fsyncPhase
	s, err := newTestbed(ctx, current, with.in(together[0].name))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.stop()) }()
	ctx, cancel := context.WithCancel(ctx) // ends the watches before their control planes; otherwise they log errors
	defer cancel()
	for _, p := range together {
		progressf("phase %s", p.name)
		if err := p.measure(ctx, s); err != nil {
			return fmt.Errorf("%s: %w\nthe end of the controller's log:\n%s", p.name, err, s.controllerLogTail())
		}
	}
	return nil
}

// progressf prints a line on standard error.
func progressf(format string, args ...any) {
	_, _ = fmt.Fprintf(os.Stderr, "bench: "+format+"\n", args...)
}
