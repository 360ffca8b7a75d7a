package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// execPlugin executes "kubectl distlock run" with this program as its command.
func execPlugin(o options) error {
	command := []string{"kubectl-distlock", "run", o.locks, "--exclusive", "--namespace=" + o.namespace, fmt.Sprint("--wait=", acquireTimeout), fmt.Sprint("--lease=", lease)}
	if ahead := history.Ahead(o.locks); ahead > 0 {
		command = append(command, fmt.Sprint("--ahead=", ahead))
	}
	command = append(append(command, "--"), os.Args...)
	return syscall.Exec(o.plugin, append(command, "-plugin=", fmt.Sprint("-asked=", history.Now())), os.Environ())
}

// runAsJob takes the turn of a gated Job's pod, which already holds the lock.
func (w *worker) runAsJob(ctx context.Context, o options) error {
	token, err := strconv.ParseInt(os.Getenv(v1alpha1.TokenEnv), 10, 64)
	if err != nil {
		return err
	}
	if w.rand.OneIn(2) { // it ignores SIGTERM
		ctx, w.slow = context.WithoutCancel(ctx), true
	}
	w.turn++
	w.record(history.Event{Type: history.Requested, At: o.requestedAt, Lock: o.locks, Permits: o.permits, Job: true, Work: o.work})
	if !w.runCriticalSection(ctx, running(token), request{lock: o.locks, permits: o.permits, work: o.work}) {
		return errors.New("the work was not done to the end")
	}
	return nil
}

// running is the hold of the Job whose pod runs this process. It stores the fencing token.
type running int64

func (r running) token() int64 { return int64(r) }

func (r running) slots() string { return os.Getenv(v1alpha1.SlotEnv) }

func (r running) validUntil() (until int64, ok bool) { return history.Now(), true }

func (r running) release(context.Context, bool) string { return "" }
