// Command worker acquires locks, writes to the register that each one guards, and records its history until SIGTERM.
// In a gated Job or under "kubectl distlock run", it takes a single turn.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

const (
	// concurrentTurns is the number of concurrent turns per worker, which share a lock.Client.
	concurrentTurns = 6
	// shutdownTimeout is how long the worker has to shut down.
	shutdownTimeout = 8 * time.Second
)

type options struct {
	name, namespace, locks, histories, registers string
	seed                                         uint64
	requestedAt                                  int64
	permits                                      int
	work, plugin                                 string
	sessions, silence, quiet                     string
}

func main() {
	var o options
	flag.StringVar(&o.name, "name", "", "of this worker")
	flag.StringVar(&o.namespace, "namespace", "", "in which the locks are")
	flag.StringVar(&o.locks, "locks", "", "what to ask for, with spaces between: locks, or several with commas between them")
	flag.StringVar(&o.histories, "history", "", "directory of the histories")
	flag.StringVar(&o.registers, "registers", "", "data source of the PostgreSQL with the registers")
	flag.Uint64Var(&o.seed, "seed", 1, "of chance")
	flag.Int64Var(&o.requestedAt, "asked", 0, "for the pod of a gated Job: the instant before the Job was created")
	flag.IntVar(&o.permits, "permits", 0, "for the pod of a gated Job: what it asked for; 0: Exclusive")
	flag.StringVar(&o.work, "work", "", "for the pod of a gated Job: what it does only once")
	flag.StringVar(&o.plugin, "plugin", "", "path of kubectl-distlock, which is to run this program again, for one turn")
	flag.StringVar(&o.sessions, "sessions", "", "lock for whose keys the sessions of this worker are; by default it has none")
	flag.StringVar(&o.silence, "silence", "", "file; while it exists, watches show nothing")
	flag.StringVar(&o.quiet, "quiet", "", "the only lock that the first goroutine asks for")
	flag.Parse()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "worker:", err)
		os.Exit(1)
	}
}

func run(o options) error {
	if o.plugin != "" {
		return execPlugin(o)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	registers, err := openRegisters(o.registers)
	if err != nil {
		return err
	}
	if o.requestedAt != 0 {
		w, err := newWorker(o, o.name, registers)
		if err != nil {
			return err
		}
		return w.runAsJob(ctx, o)
	}
	clientAPIs, err := newClientAPIs(o)
	if err != nil {
		return err
	}
	var turns sync.WaitGroup
	for i := range concurrentTurns {
		w, err := newWorker(o, fmt.Sprintf("%s.%d", o.name, i), registers)
		if err != nil {
			return err
		}
		locks := strings.Fields(o.locks)
		switch i {
		case 0:
			locks = []string{o.quiet}
		case 1: // by chance alone, a small workload rarely has two slot holders at once
			locks = []string{history.SlotsLock}
		}
		turns.Go(func() {
			for ctx.Err() == nil {
				w.runTurn(ctx, clientAPIs, locks[w.rand.IntN(len(locks))])
			}
		})
	}
	if err := startBursts(ctx, o, clientAPIs, registers, &turns); err != nil {
		return err
	}
	for again := true; again; again = faults.Pause(ctx, time.Second) {
		clientAPIs.sweep(ctx)
	}
	turns.Wait()
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	return clientAPIs.client.Close(closing)
}
