// Command work is the workload of the container tests. It records its start and end in a directory on the node, to
// detect overlaps (package guard).
//
//	work guard        the work of a gated Job, under the lock and token of its environment
//	work start        the same work as the startup of a server, which then answers on port 8080
//	work hold LOCK    a program that takes the lock itself, with package lock
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
)

func main() {
	if len(os.Args) < 2 {
		fail(errors.New("usage: work guard|start|hold [FLAG...] [LOCK]"))
	}
	var (
		s     workload
		flags = flag.NewFlagSet(os.Args[1], flag.ExitOnError)
		lease = flags.Duration("lease", 15*time.Second, "of hold")
		deaf  = flags.Bool("deaf", false, "ignore SIGTERM")
		clean = flags.Bool("clean", false, "use the normal exit code after SIGTERM")
		exit  = flags.Int("exit", 0, "exit code")
	)
	flags.StringVar(&s.dir, "dir", "/guard", "directory of the node")
	flags.Func("for", "how long the work takes: the first run with a token, the second, …; 1s unless given", s.runTimes.add)
	flags.DurationVar(&s.linger, "linger", 0, "how long it goes on after SIGTERM, or after its hold was lost")
	flags.BoolVar(&s.exhaustMemory, "eat", false, "the first run with a token eats memory until it is killed")
	_ = flags.Parse(os.Args[2:]) // it exits
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if *deaf {
		signal.Ignore(syscall.SIGTERM)
	}
	var err error
	if os.Args[1] == "hold" {
		err = hold(ctx, s, flags.Arg(0), *lease)
	} else {
		err = gated(ctx, s)
	}
	if err == nil && os.Args[1] == "start" {
		err = serve(ctx)
	}
	switch {
	case err != nil:
		fail(err)
	case ctx.Err() != nil && !*clean:
		*exit = 128 + int(syscall.SIGTERM)
	}
	os.Exit(*exit) //nolint:gocritic // exitAfterDefer: the process ends here
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "work:", err)
	os.Exit(1)
}

// gated works under the lock and token in the environment. An adopted Job has neither.
func gated(ctx context.Context, s workload) error {
	var token int64
	if text := os.Getenv(v1alpha1.TokenEnv); text != "" {
		var err error
		if token, err = strconv.ParseInt(text, 10, 64); err != nil {
			return fmt.Errorf("%s: %w", v1alpha1.TokenEnv, err)
		}
	}
	return s.work(ctx, os.Getenv(v1alpha1.LockNameEnv), token)
}

// serve answers every request until ctx ends.
func serve(ctx context.Context) error {
	server := &http.Server{Addr: ":8080", Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Second}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if err := server.ListenAndServe(); ctx.Err() == nil {
		return err
	}
	return nil
}

// hold works while it holds a lock.
func hold(ctx context.Context, s workload, name string, lease time.Duration) error {
	locks, err := lock.NewClient(nil)
	if err != nil {
		return err
	}
	defer locks.Close(context.WithoutCancel(ctx)) //nolint:errcheck // the lease runs out
	return locks.Do(ctx, name, func(ctx context.Context, h *lock.Hold) error {
		return s.work(ctx, name, h.Token())
	}, lock.Lease(lease))
}
