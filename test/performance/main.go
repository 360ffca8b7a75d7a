// Command bench measures DistLock on local control planes, and prints the results.
//
// Latencies are also reported in Lease updates, measured on the same API server between the samples.
// The controller runs as a process with its service account, a real kube-controller-manager
// creates pods, and this program acts as the kubelet. A "process" is a client with its own connections.
//
// These phases also measure the baseline release, on a second control plane (see hack/bench.sh):
//
//   - client: uncontended acquire and release, also with the peers and through the agent.
//   - handover: from the start of a release to the next holder, also with the peers.
//   - hot: sections per second with 500 goroutines in ten processes, also with the peers.
//   - fsync: the three phases above, with every store syncing its disk.
//   - newkey: the first use of a per-key lock.
//   - drain: the rate, requests and CPU time with which 100 or 1,000 queued waiters are served.
//   - rounds: the start and the handover of Jobs, and the controller's requests per Job.
//   - gate: the API server CPU time that admission adds to gated Jobs, other Jobs and other pods.
//
// These phases measure how the current version scales:
//
//   - waiters, waiting: handovers with up to 1,000 waiting clients, or 5,000 waiting Jobs.
//   - queued: a Job's handover and API server CPU time with up to 1,000 waiters, next to Jobs without a lock.
//   - kueue: the same, and next to stock Kueue. It runs only if -only names it, because it builds Kueue.
//   - locks, holders, sessions: the cost of holding and renewing up to 10,000 locks.
//   - many: the connections and memory of a process that holds 100 locks and waits for 100.
//   - keys: 250 keys per round, each used once, while the controller is scraped.
//   - size, scale: the controller's memory with 5,000 or 20,000 Jobs.
//   - large: the cost of large CronJobs and Jobs without a lock.
//   - namespaces: memory and handovers with 50,000 waiting Jobs in 200 namespaces.
//   - idle: the controller's requests when nothing happens.
//   - kills: Job handovers while one of two replicas is killed.
//   - quorum: a lock in a majority of three clusters, and redsync with three servers.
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

// warmUp is the number of discarded rounds, which cover startup, connection setup and CEL compilation.
const warmUp = 5

// phases lists all phases, in order.
var phases = slices.Concat([]string{"rounds", "waiting", "size", "idle", "kills"}, lockPhases, []string{"fsync", "gate", "waiters", "holders", "locks", "sessions", "queued", "scale", "large", "namespaces", "keys", "quorum", "kueue"})

// lockPhases are the phases of package lock, which share a control plane. The first measures this process's memory.
var lockPhases = []string{"many", "client", "newkey", "handover", "drain", "hot"}

func main() {
	n := flag.Int("n", 200, "samples per figure; also scales the duration of the other phases")
	only := flag.String("only", "", "phases to run, separated by commas: "+strings.Join(phases, ", ")+"; by default all but kueue")
	asDocs := flag.Bool("docs", false, "also update the tables of docs/reference/performance.md")
	var with settings
	flag.StringVar(&with.dir, "dir", "", "directory in which to keep the control planes' data and logs; by default a temporary one")
	flag.BoolVar(&with.peers, "peers", true, "also measure other locks, and LocalTurns")
	flag.Parse()
	chosen, err := choose(*only)
	if flag.NArg() > 0 || *n < 1 || err != nil {
		fmt.Fprintln(os.Stderr, "bench: -n must be positive, -only must name known phases, and no arguments are accepted; see -help")
		os.Exit(2)
	}
	klog.SetLogger(logr.Discard()) // each leader election logs a lot
	log.SetLogger(logr.Discard())
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *n, chosen, *asDocs, with); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1) //nolint:gocritic // exitAfterDefer: the process ends here, and its signal handler with it
	}
}

// choose returns the phases with these names, in order. Without names, it returns all but the last, which is optional.
func choose(only string) ([]string, error) {
	if only == "" {
		return phases[:len(phases)-1], nil
	}
	var chosen []string
	named := strings.Split(only, ",")
	for _, p := range phases {
		if slices.Contains(named, p) {
			chosen = append(chosen, p)
		}
	}
	if len(chosen) != len(named) {
		return nil, fmt.Errorf("%q names an unknown phase", only)
	}
	return chosen, nil
}

func run(ctx context.Context, n int, phases []string, asDocs bool, with settings) error {
	r := report{n: n, loadBefore: load()}
	var failed error
	for _, together := range groupByTestbed(phases) {
		in := with.in(together[0])
		in.fsync = together[0] == "fsync"
		err := withTestbed(ctx, in, func(ctx context.Context, s *testbed) error { return r.addAll(ctx, s, together, n) })
		if failed = errors.Join(failed, err); ctx.Err() != nil {
			break // print the partial results
		}
	}
	r.loadAfter = load()
	if asDocs {
		failed = errors.Join(failed, r.document())
	}
	return errors.Join(failed, r.print(os.Stdout))
}

// groupByTestbed groups the phases by the control plane on which they are measured.
func groupByTestbed(phases []string) [][]string {
	var testbeds [][]string
	for _, p := range phases {
		if last := len(testbeds) - 1; last >= 0 && slices.Contains(lockPhases, p) && slices.Contains(lockPhases, testbeds[last][0]) {
			testbeds[last] = append(testbeds[last], p)
		} else {
			testbeds = append(testbeds, []string{p})
		}
	}
	return testbeds
}

// withTestbed runs a measurement on a new control plane.
func withTestbed(ctx context.Context, with settings, measure func(context.Context, *testbed) error) (err error) {
	s, err := newTestbed(ctx, current, with)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.stop()) }()
	ctx, cancel := context.WithCancel(ctx) // this ends the watches before the control plane does; otherwise they log errors
	defer cancel()
	if err := measure(ctx, s); err != nil {
		return fmt.Errorf("%w\nthe end of the controller's log:\n%s", err, s.controllerLogTail())
	}
	return nil
}

// addAll measures phases on one control plane.
func (r *report) addAll(ctx context.Context, s *testbed, phases []string, n int) error {
	for _, phase := range phases {
		_, _ = fmt.Fprintf(os.Stderr, "bench: %s\n", phase)
		if err := r.add(ctx, s, phase, n); err != nil {
			return fmt.Errorf("%s: %w", phase, err)
		}
	}
	return nil
}

// add measures one phase.
//
//nolint:gocyclo,funlen // one flat case per phase
func (r *report) add(ctx context.Context, s *testbed, phase string, n int) (err error) {
	if r.machine, err = describeMachine(s); err != nil {
		return err
	}
	var (
		figures  []figure
		measures []measure
		grown    growth
	)
	switch phase {
	case "rounds":
		figures, measures, err = measureRounds(ctx, s, n)
	case "waiting":
		figures, measures, grown, err = measureWaiting(ctx, s, n)
	case "size":
		measures, err = measureSize(ctx, s)
	case "idle":
		measures, err = measureIdleAlone(ctx, s)
	case "kills":
		measures, err = measureKills(ctx, s)
	case "client":
		r.uncontendedClient, err = measureUncontended(ctx, s, n)
	case "handover":
		r.handovers, err = measureHandover(ctx, s, n)
	case "drain":
		measures, err = measureDrain(ctx, s, n)
	case "hot":
		r.hot, err = measureHot(ctx, s, n)
	case "fsync":
		var durable report
		for _, phase := range []string{"client", "handover", "hot"} {
			err = errors.Join(err, durable.add(ctx, s, phase, n))
		}
		r.durable = durable.comparison
	case "gate":
		r.gate, err = measureGate(ctx, s, n)
	case "many":
		measures, err = measureMany(ctx, s)
	case "waiters":
		grown, err = measureWaiters(ctx, s, n)
	case "locks":
		grown, measures, err = measureLocks(ctx, s, n)
	case "holders":
		grown, err = measureHolders(ctx, s)
	case "queued", "kueue":
		r.queued, measures, err = measureQueued(ctx, s, n, phase)
	case "scale":
		measures, err = measureScale(ctx, s)
	case "large":
		r.large, err = measureLargeObjects(ctx, s)
	case "namespaces":
		r.namespaces, err = measureNamespaces(ctx, s, n)
	case "newkey":
		r.newKey, err = measureFirstUse(ctx, s, n)
	case "keys":
		r.keys, err = measureKeys(ctx, s, n*keysPerRound)
	case "sessions":
		measures, err = measureSessions(ctx, s)
	case "quorum":
		r.quorum, err = measureQuorum(ctx, s, n)
	}
	if len(grown.steps) > 0 {
		r.growths = append(r.growths, grown)
	}
	r.figures, r.measures = append(r.figures, figures...), append(r.measures, measures...)
	return err
}
