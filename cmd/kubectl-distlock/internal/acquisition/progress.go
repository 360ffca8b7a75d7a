package acquisition

import (
	"context"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/supervisor"
)

// How long a log waits for the next news of a wait: at first some seconds, and each time twice as
// long, so that a wait of a day makes about thirty lines.
const (
	FirstInterval = 10 * time.Second
	maxInterval   = time.Hour
)

// Progress tells people how a wait goes. At a terminal it is a line that changes, and is wiped in
// the end. Elsewhere, what is new makes a line of its own.
type Progress struct {
	*cli.Plugin
	statuses chan WaitStatus // the latest, unless it was told
	ctx      context.Context //nolint:containedctx // of the wait
	end      context.CancelFunc
	ended    chan struct{}
}

// NewProgress begins to tell how a wait goes. Call stop after it. It also ends with ctx.
func NewProgress(ctx context.Context, p *cli.Plugin) *Progress {
	ctx, end := context.WithCancel(ctx)
	w := &Progress{Plugin: p, statuses: make(chan WaitStatus, 1), ctx: ctx, end: end, ended: make(chan struct{})}
	go w.run()
	return w
}

// Stop returns when nothing more is written, and no line is left. It does not wait for a terminal that
// takes nothing, as after Ctrl-S.
func (w *Progress) Stop() {
	w.end()
	select {
	case <-w.ended:
	case <-time.After(time.Second):
	}
}

// Report says how the wait stands now. It returns at once.
func (w *Progress) Report(now WaitStatus) {
	for {
		select {
		case w.statuses <- now:
			return
		case <-w.statuses: // it is out of date
		}
	}
}

// ReportLocks tells how an owner stands who waits for these locks. It watches them.
func ReportLocks(c *cli.Cluster, w *Progress, asked, owner string) {
	names := protocol.LockNames(asked)
	locks := make([]*v1alpha1.DistLock, len(names))
	var mu sync.Mutex
	for i, name := range names {
		go c.FollowLock(w.ctx, name, func(l *v1alpha1.DistLock) {
			blocker := blockerOf(w.ctx, c, l)
			mu.Lock()
			defer mu.Unlock()
			locks[i] = l
			now, known := waitStatusBehind(asked, locks, owner)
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

func (w *Progress) run() {
	defer close(w.ended)
	stopped := &supervisor.CtrlZ{}
	if supervisor.Columns(w.ErrOut) > 0 {
		stopped = supervisor.CatchCtrlZ()
		defer stopped.Stop()
	}
	defer w.Messages.Show("")
	second := time.NewTicker(time.Second) // it says for how long, and the terminal may get another width
	defer second.Stop()
	var now WaitStatus
	var log Pace
	for {
		select {
		case <-w.ctx.Done():
			return
		case <-stopped.Typed:
			w.Messages.Show("")
			stopped.Suspend()
		case next := <-w.statuses:
			first := now.What == ""
			if now = next; !first { // it may last for a moment only
				continue
			}
		case <-second.C:
		}
		if now.What == "" {
			continue
		}
		text := printable.Line(now.String())
		if columns := supervisor.Columns(w.ErrOut); columns > 0 {
			w.Messages.Show(cli.Cut("distlock: "+text, columns-1))
		} else if log.IsDue(now.changeFrom(), time.Now()) {
			w.Infof("%s", text)
		}
	}
}

// Pace says when a log gets news.
type Pace struct {
	Told, seen string
	pause      time.Duration // after what was told
	next       time.Time     // nothing is told before
}

// IsDue is asked once a second. The first news is told at once, and others if they last until the next
// second.
func (p *Pace) IsDue(news string, now time.Time) bool {
	lasts := p.Told == "" || p.seen == news
	if p.seen = news; !lasts || news == p.Told || now.Before(p.next) {
		return false
	}
	p.pause = min(max(2*p.pause, FirstInterval), maxInterval)
	p.Told, p.next = news, now.Add(p.pause)
	return true
}
