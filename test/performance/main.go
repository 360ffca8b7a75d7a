// Command bench measures DistLock on local control planes, and prints tables of medians.
//
// The controller runs as a process with its service account, a real kube-controller-manager creates pods, and this
// program acts as the kubelet. A "process" is a client with its own connections. Whatever is compared is sampled side
// by side where possible, so that other load affects it equally.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// phases are the measurements. Each gets its own testbed.
var phases = map[string]func(context.Context, *testbed) error{
	"client":             measureUncontended,
	"handover":           measureHandover,
	"hot":                measureHot,
	"overload":           measureOverload,
	"mutex":              measureMutex,
	"semaphore":          measureSemaphore,
	"semaphore-overload": measureSemaphoreOverload,
	"long-holders":       measureLongHolders,
	"cancel":             measureCancellation,
	"agent-cancel":       measureAgentCancellation,
	"mutex-hang-up":      measureMutexHangUps,
	"semaphore-hang-up":  measureSemaphoreHangUps,
	"read-lock":          measureReadLock,
	"large-semaphore":    measureLargeSemaphore,
	"release":            measureRelease,
	"keys":               measureNewKeys,
	"storage":            measureStorage,
	"rounds":             measureRounds,
	"kueue":              measureKueue,
	"batch":              measureBatch,
	"gate":               measureGate,
	"policies":           measurePolicies,
	"size":               measureSize,
	"scale":              measureScale,
	"kills":              measureKills,
}

var (
	only       = flag.String("only", "client,handover,hot,overload,mutex,semaphore,semaphore-overload,long-holders,cancel,agent-cancel,mutex-hang-up,semaphore-hang-up,read-lock,large-semaphore,release,keys,storage,rounds,gate,policies,size,scale,kills", "phases to run, separated by commas; there are also kueue and batch, which build Kueue")
	samples    = flag.Int("n", 200, "samples per figure; also scales the duration of the other phases")
	slowWrites = flag.Bool("slow-writes", false, "make etcd's writes take 15 to 40 ms, and 1% of them 300 ms; leaves out Redis and ZooKeeper")
)

func main() {
	flag.Parse()
	chosen := strings.Split(*only, ",")
	unknown := slices.ContainsFunc(chosen, func(name string) bool { return phases[name] == nil })
	if flag.NArg() > 0 || *samples < 1 || unknown {
		progressf("-n must be positive, -only must name some of %s, and no arguments are accepted", slices.Sorted(maps.Keys(phases)))
		os.Exit(2)
	}
	klog.SetLogger(logr.Discard()) // each leader election logs a lot
	log.SetLogger(logr.Discard())
	fixture.Timeout = 20 * time.Minute // long enough for thousands of new Jobs
	if err := run(chosen); err != nil {
		progressf("%v", err)
		os.Exit(1)
	}
}

// run measures the phases and prints the results, even if some phases fail or are interrupted.
func run(chosen []string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	r := &results{series: map[cell][]float64{}}
	for _, name := range chosen {
		if ctx.Err() != nil {
			break
		}
		progressf("phase %s", name)
		if failure := measure(ctx, name, r); failure != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", name, failure))
		}
	}
	return errors.Join(err, r.print(os.Stdout))
}

func measure(ctx context.Context, phase string, r *results) (err error) {
	s, err := newTestbed(ctx, r, phase)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.stop()) }()
	ctx, cancel := context.WithCancel(ctx) // ends the watches before their control planes; otherwise they log errors
	defer cancel()
	return phases[phase](ctx, s)
}

// progressf prints a line on standard error.
func progressf(format string, args ...any) {
	_, _ = fmt.Fprintf(os.Stderr, "bench: "+format+"\n", args...)
}
