// Package progress tells a user why a request is waiting, during the wait and after it has failed.
package progress

import (
	"context"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/supervisor"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The interval between progress lines in a log doubles each time, so that a day's wait prints about thirty lines.
const (
	FirstInterval = 10 * time.Second
	maxInterval   = time.Hour
)

// Reporter reports the progress of a wait. On a terminal it updates one line, and clears it at the end. Otherwise it
// prints a line for each change.
type Reporter struct {
	*cli.Plugin
	statuses chan WaitStatus // the latest unreported status
	ctx      context.Context //nolint:containedctx // of the wait
	end      context.CancelFunc
	ended    chan struct{}
}

// Start starts reporting until ctx ends or Stop is called.
func Start(ctx context.Context, p *cli.Plugin) *Reporter {
	ctx, end := context.WithCancel(ctx)
	w := &Reporter{Plugin: p, statuses: make(chan WaitStatus, 1), ctx: ctx, end: end, ended: make(chan struct{})}
	go w.run()
	return w
}

// Stop ends reporting and clears the line. It does not wait for a blocked terminal, as after Ctrl-S.
func (w *Reporter) Stop() {
	w.end()
	select {
	case <-w.ended:
	case <-time.After(time.Second):
	}
}

// Report sets the current status. It does not block.
func (w *Reporter) Report(now WaitStatus) {
	for {
		select {
		case w.statuses <- now:
			return
		case <-w.statuses: // it is out of date
		}
	}
}

// ReportLocks watches the given locks, and reports the owner's status.
func ReportLocks(c *cli.Cluster, w *Reporter, asked, owner string) {
	names := protocol.LockNames(asked)
	locks := make([]*v1alpha1.DistLock, len(names))
	var mu sync.Mutex
	for i, name := range names {
		go c.FollowLock(w.ctx, name, func(l *v1alpha1.DistLock) {
			blocker := blockerOf(w.ctx, c, l)
			mu.Lock()
			defer mu.Unlock()
			locks[i] = l
			now, known := waitStatusFor(asked, locks, owner)
			if !known {
				return
			}
			if now.holder == Holder(l) {
				now.Note = blocker
			}
			w.Report(now)
		})
	}
}

func (w *Reporter) run() {
	defer close(w.ended)
	stopped := &supervisor.CtrlZ{}
	if supervisor.Columns(w.ErrOut) > 0 {
		stopped = supervisor.CatchCtrlZ()
		defer stopped.Stop()
	}
	defer w.Messages.Show("")
	second := time.NewTicker(time.Second) // refresh the elapsed time and the terminal width
	defer second.Stop()
	var now WaitStatus
	var log Limiter
	for {
		select {
		case <-w.ctx.Done():
			return
		case <-stopped.Typed:
			w.Messages.Show("")
			stopped.Suspend()
		case next := <-w.statuses:
			first := now.Target == ""
			now = next
			if !first { // it may last for a moment only
				continue
			}
		case <-second.C:
		}
		if now.Target == "" {
			continue
		}
		text := printable.Line(now.String())
		if columns := supervisor.Columns(w.ErrOut); columns > 0 {
			w.Messages.Show(cli.Cut("distlock: "+text, columns-1))
		} else if log.IsDue(now.changeKey(), time.Now()) {
			w.Infof("%s", text)
		}
	}
}

// Limiter limits the rate of progress lines in a log.
type Limiter struct {
	Last  string        // the status that was printed last
	seen  string        // the status of the previous call
	pause time.Duration // the delay after the last line
	next  time.Time     // the earliest time for the next line
}

// IsDue reports whether to print a status: the first one immediately, and later ones once they have been unchanged for
// a second. Call it once a second.
func (p *Limiter) IsDue(status string, now time.Time) bool {
	stable := p.Last == "" || p.seen == status
	p.seen = status
	if !stable || status == p.Last || now.Before(p.next) {
		return false
	}
	p.pause = min(max(2*p.pause, FirstInterval), maxInterval)
	p.Last = status
	p.next = now.Add(p.pause)
	return true
}
