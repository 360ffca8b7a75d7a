// Command bench measures DistLock on local control planes, and prints the results.
//
// These phases are about the controller. Each has a control plane of its own.
//
// rounds: Jobs take turns on one lock, and at most one other waits. They wait for the Job
// controller most of the time, so four namespaces do this at once. It measures:
//
//   - the floor: one status update of a DistLock, and its event at a watcher. No change of
//     hands can cost less.
//   - a Job on a free lock: from the return of its creation to the event in which spec.suspend
//     is false.
//   - the next Job: to the same event. If only the holder's Complete condition can end the hold
//     (an Indexed Job), this counts from the event in which that is True. If the holder's pod
//     decides, it counts from the return of the write that ends the last pod.
//   - what the controller asks of the API server for each of these.
//
// waiting: the same handovers, while 1 to 5,000 Jobs wait for the lock. If the floor grows,
// too, that is the API server's own share.
//
// size: the peak of the controller's memory with 1,000 locks and 5,000 gated Jobs, and with
// 20,000 Jobs and 20,000 pods in addition that are not DistLock's.
//
// idle: what the controller does when nothing happens, here and at the end of the phase
// before.
//
// kills: one of two replicas is killed 50 times, when a lock is about to change hands. This
// measures how long it takes from the end of a Job's pod to the start of the next Job.
//
// These phases are about package lock, on one control plane, while the controller runs.
//
// client: Acquire and Release of a lock that nobody else wants. The floor is one status
// update of a DistLock by a typed client, in JSON, over a connection of its own. Beside it
// are a write to etcd, and what could be used instead of DistLock: a Lease that is polled,
// client-go's leader election with its defaults, a mutex in the API server's etcd, and
// Redis and ZooKeeper if they are installed or hack/rivals.sh has unpacked them. In the same rounds,
// it takes a lock through kubectl distlock agent: from the request to the first line of the answer, and
// then until the agent has answered that the lock is released. Package lock is the floor of that.
//
// newkey: the first use of a per-key lock, compared with a key that exists.
//
// handover: ten processes wait while one holds the lock for 50 ms. This measures the time
// from the start of Release until the next holder runs, in each of these ways. Leader
// election takes long, so there are ten times fewer samples. The floor is a status update
// and its event at a watcher in another process. It is measured within each hold.
//
// drain: 100 wait, and then 1,000, ten in each process. Each releases the lock at once.
// They are there, with their claims, before the clock starts. The result is their rate, as
// a part of the rate of single status updates right before and after. It also counts the
// traffic for each waiter until the claims are gone, too. The writes are for this:
//
//   - clients PUT distlocks/status: the handover, one for each. With (409), somebody else wrote
//     first, so the client reads (GET distlocks) and decides again.
//   - clients DELETE lockclaims: the waiter leaves the queue after the handover.
//   - controller PUT distlocks/status: it refills the stored queue. With (409), the lock was
//     handed over first.
//
// A program sees the lock when one of its waiters is granted it, and what the controller
// writes while that one holds it. This is little more than one event for each waiter.
//
// hot: ten processes, each with 50 goroutines, want one lock all the time, with an empty section
// and with one of a millisecond. This measures the sections in a second, and the longest wait.
// It compares package lock, with and without LocalTurns, with etcd, Redis and ZooKeeper.
//
// many: the connections, goroutines and memory of a process that holds 100 locks and waits
// for 100 more.
//
// These phases show how writes to the API server, processor time, the controller's memory
// and latency grow. Each has a control plane of its own.
//
//   - waiters: 1 to 1,000 wait in package lock while a lock is handed over.
//   - locks: 100 processes hold 1 to 10,000 locks while another one is taken and released. Then
//     it measures what it costs to renew them all.
//   - holders: 1 to 1,000 locks are held, and renewed.
//   - sessions: ten processes hold 10,000 locks, and each renews one hold for all of its own. Beside
//     it, they renew each of 1,000 holds. Then all of them die, while somebody waits for a lock of
//     each.
//   - keys: 250 keys per round are used once each, while the controller's metrics are scraped.
//   - queued: 1,000 Jobs wait for one lock, and run one after the other.
//   - scale: 10,000 locks, of which programs hold 1,000, and 20,000 Jobs, of which 1,000 run. This
//     measures the controller's memory, and the time from its start to its first grant.
//
// quorum: Acquire and Release of a lock in one cluster, and in a majority of three. Beside them is redsync over three Redis
// servers. All clusters are on this machine, so no network is in between.
//
// Read the ratios to the floor, and not the milliseconds. The floor is measured right
// before each of the others. So the ratio doesn't depend on the machine, or on what else it
// does.
//
// The controller is the program that users run, in a process of its own and with its
// service account. A real kube-controller-manager creates the pods of Jobs. This program
// does the work of the kubelet.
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

// warmUp is how many rounds are not counted: at first the controller starts, connections
// are made, and the API server compiles its expressions.
const warmUp = 5

// phases has everything that can be measured, in order.
var phases = slices.Concat([]string{"rounds", "waiting", "size", "idle", "kills"}, lockPhases, []string{"fsync", "gate", "waiters", "holders", "locks", "sessions", "queued", "scale", "keys", "quorum"})

// lockPhases has the phases of package lock, which share a control plane. The first one
// looks at the memory of this process.
var lockPhases = []string{"many", "client", "newkey", "handover", "drain", "hot"}

func main() {
	n := flag.Int("n", 200, "rounds, each of which gives one sample of every figure and four of the floor; and as many handovers with few and with many waiting, and of each kind in package lock's phases")
	only := flag.String("only", "", "phases to run, separated by commas: "+strings.Join(phases, ", ")+"; by default all")
	asJSON := flag.Bool("json", false, "print one JSON object per figure, each on a line of its own, and no table")
	asDocs := flag.Bool("docs", false, "also write the tables into docs/reference/performance.md, and the plots beside it")
	var with settings
	flag.StringVar(&with.dir, "dir", "", "directory in which to keep the control planes' data and logs; by default a temporary one")
	flag.StringVar(&with.profiles, "profiles", "", "directory for CPU profiles of the API server in each phase; profiling slows it down")
	flag.BoolVar(&with.peers, "peers", true, "also measure other locks, and LocalTurns")
	flag.Parse()
	chosen, err := choose(*only)
	if flag.NArg() > 0 || *n < 1 || err != nil {
		fmt.Fprintln(os.Stderr, "bench: wants a positive -n, known phases and no other arguments; see -help")
		os.Exit(2)
	}
	klog.SetLogger(logr.Discard()) // each leader election logs a lot
	log.SetLogger(logr.Discard())
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *n, chosen, *asJSON, *asDocs, with); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1) //nolint:gocritic // exitAfterDefer: the process ends here, and its signal handler with it
	}
}

// choose returns the phases with these names, in order. Without names, it returns all.
func choose(only string) ([]string, error) {
	if only == "" {
		return phases, nil
	}
	var chosen []string
	named := strings.Split(only, ",")
	for _, p := range phases {
		if slices.Contains(named, p) {
			chosen = append(chosen, p)
		}
	}
	if len(chosen) != len(named) {
		return nil, fmt.Errorf("%q names a phase that there is not", only)
	}
	return chosen, nil
}

func run(ctx context.Context, n int, phases []string, asJSON, asDocs bool, with settings) error {
	r := report{n: n, loadBefore: load()}
	var failed error
	for _, together := range onStages(phases) {
		in := with.in(together[0])
		in.fsync = together[0] == "fsync"
		err := onStage(ctx, in, func(ctx context.Context, s *stage) error { return r.addAll(ctx, s, together, n) })
		if failed = errors.Join(failed, err); ctx.Err() != nil {
			break // what was measured until now is printed all the same
		}
	}
	r.loadAfter = load()
	switch {
	case asJSON:
		return errors.Join(failed, r.printJSON(os.Stdout))
	case asDocs:
		failed = errors.Join(failed, r.document())
	}
	return errors.Join(failed, r.print(os.Stdout))
}

// onStages groups the phases by the control plane on which they are measured.
func onStages(phases []string) [][]string {
	var stages [][]string
	for _, p := range phases {
		if last := len(stages) - 1; last >= 0 && slices.Contains(lockPhases, p) && slices.Contains(lockPhases, stages[last][0]) {
			stages[last] = append(stages[last], p)
		} else {
			stages = append(stages, []string{p})
		}
	}
	return stages
}

// onStage measures something on a control plane of its own.
func onStage(ctx context.Context, with settings, measure func(context.Context, *stage) error) (err error) {
	s, err := newStage(ctx, current, with)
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
func (r *report) addAll(ctx context.Context, s *stage, phases []string, n int) error {
	for _, phase := range phases {
		_, _ = fmt.Fprintf(os.Stderr, "bench: %s\n", phase)
		if err := s.profiled(ctx, phase, func() error { return r.add(ctx, s, phase, n) }); err != nil {
			return fmt.Errorf("%s: %w", phase, err)
		}
	}
	return nil
}

// add measures one phase.
//
//nolint:gocyclo,funlen // one flat case per phase
func (r *report) add(ctx context.Context, s *stage, phase string, n int) (err error) {
	if r.machine, err = factsOf(s); err != nil {
		return err
	}
	var (
		figures  []figure
		measures []measure
		grown    growth
		renewals []renewal
	)
	switch phase {
	case "rounds":
		figures, r.requests, err = measureRounds(ctx, s, n)
	case "waiting":
		figures, measures, grown, err = measureWaiting(ctx, s, n)
	case "size":
		measures, err = measureSize(ctx, s)
	case "idle":
		measures, err = measureIdleAlone(ctx, s)
	case "kills":
		r.gaps, err = measureKills(ctx, s)
	case "client":
		r.alone, err = measureUncontended(ctx, s, n)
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
		grown, renewals, err = measureLocks(ctx, s, n)
	case "holders":
		grown, renewals, err = measureHolders(ctx, s)
	case "queued":
		r.queued, err = measureQueued(ctx, s)
	case "scale":
		r.scale, err = measureScale(ctx, s)
	case "newkey":
		r.newKey, err = measureFirstUse(ctx, s, n)
	case "keys":
		r.keys, err = measureKeys(ctx, s, n*keysPerRound)
	case "sessions":
		r.heartbeats, err = measureSessions(ctx, s)
	case "quorum":
		r.quorum, err = measureQuorum(ctx, s, n)
	}
	r.note(figures, measures, grown, renewals)
	return err
}

// note adds the results of a phase that others may have, too.
func (r *report) note(figures []figure, measures []measure, grown growth, renewals []renewal) {
	if len(grown.steps) > 0 {
		r.growths = append(r.growths, grown)
	}
	r.figures, r.measures, r.renewals = append(r.figures, figures...), append(r.measures, measures...), append(r.renewals, renewals...)
}
