package cli

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// CatchSignals starts catching signals, except those that were ignored at startup, as with nohup. It also turns
// SIGPIPE into a write error, so that the program can clean up its claim or command.
func CatchSignals(all ...os.Signal) chan os.Signal {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	caught := make(chan os.Signal, 64)
	for _, s := range all {
		if !signal.Ignored(s) {
			signal.Notify(caught, s)
		}
	}
	return caught
}

// duplicateWindow is how long repeated signals count as one. timeout(1) signals both its child and the
// process group, and run forwards both.
const duplicateWindow = time.Second

// CancelOnSignal cancels a context on the first signal, so that the caller can clean up. A later signal
// terminates the process.
func CancelOnSignal(ctx context.Context) (_ context.Context, stop func()) {
	caught := CatchSignals(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	ctx, stop = Interruptible(ctx, caught)
	context.AfterFunc(ctx, func() { time.AfterFunc(duplicateWindow, func() { signal.Stop(caught) }) })
	return ctx, stop
}

// CancelOnTwoSignals is like CancelOnSignal for a shutdown in two stages. The first signal cancels the first context, and
// the next one cancels the second. A later signal terminates the process.
func CancelOnTwoSignals(ctx context.Context) (first, second context.Context, stop func()) {
	caught := CatchSignals(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	second, cancelSecond := context.WithCancel(ctx)
	first, cancelFirst := context.WithCancel(second)
	context.AfterFunc(second, func() { time.AfterFunc(duplicateWindow, func() { signal.Stop(caught) }) })
	go func() {
		defer cancelSecond()
		var firstAt time.Time
		for {
			select {
			case <-caught:
			case <-second.Done():
				return
			}
			if firstAt.IsZero() {
				firstAt = time.Now()
				cancelFirst()
			} else if time.Since(firstAt) >= duplicateWindow {
				return
			}
		}
	}()
	return first, second, cancelSecond
}

var terminatingSignals = map[os.Signal]string{syscall.SIGTERM: "SIGTERM", syscall.SIGINT: "SIGINT", syscall.SIGHUP: "SIGHUP", syscall.SIGQUIT: "SIGQUIT"}

// Interruptible returns a context that the first terminating signal cancels, with the signal's exit code as the cause.
// Call stop to stop receiving signals from the channel.
func Interruptible(ctx context.Context, caught <-chan os.Signal) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var taking sync.WaitGroup
	taking.Go(func() {
		for {
			select {
			case s := <-caught:
				if name, terminates := terminatingSignals[s]; terminates {
					cancel(ExitWith(ExitSignal+int(s.(syscall.Signal)), "interrupted by %s", name))
				}
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		taking.Wait()
	}
}
