package main

import (
	"context"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/supervisor"
)

// How long a log waits for the next news of a wait: at first some seconds, and each time twice as
// long, so that a wait of a day makes about thirty lines.
const (
	firstPause   = 10 * time.Second
	longestPause = time.Hour
)

// progress tells people how a wait goes. At a terminal it is a line that changes, and is wiped in
// the end. Elsewhere, what is new makes a line of its own.
type progress struct {
	*plugin
	standings chan standing   // the latest, unless it was told
	ctx       context.Context //nolint:containedctx // of the wait
	end       context.CancelFunc
	ended     chan struct{}
}

// showProgress begins to tell how a wait goes. Call stop after it. It also ends with ctx.
func (p *plugin) showProgress(ctx context.Context) *progress {
	ctx, end := context.WithCancel(ctx)
	w := &progress{plugin: p, standings: make(chan standing, 1), ctx: ctx, end: end, ended: make(chan struct{})}
	go w.run()
	return w
}

// stop returns when nothing more is written, and no line is left. It does not wait for a terminal that
// takes nothing, as after Ctrl-S.
func (w *progress) stop() {
	w.end()
	select {
	case <-w.ended:
	case <-time.After(time.Second):
	}
}

// tell says how the wait stands now. It returns at once.
func (w *progress) tell(now standing) {
	for {
		select {
		case w.standings <- now:
			return
		case <-w.standings: // it is out of date
		}
	}
}

// tellOfLocks tells how an owner stands who waits for these locks. It watches them.
func (c *cluster) tellOfLocks(w *progress, asked, owner string) {
	names := protocol.LockNames(asked)
	locks := make([]*v1alpha1.DistLock, len(names))
	var mu sync.Mutex
	for i, name := range names {
		go c.followLock(w.ctx, name, func(l *v1alpha1.DistLock) {
			blocker := c.blockerOf(w.ctx, l)
			mu.Lock()
			defer mu.Unlock()
			locks[i] = l
			now, known := standingBehind(asked, locks, owner)
			if !known {
				return
			}
			if now.holder == holder(l) {
				now.note = blocker
			}
			w.tell(now)
		})
	}
}

func (w *progress) run() {
	defer close(w.ended)
	stopped := &supervisor.CtrlZ{}
	if supervisor.Columns(w.ErrOut) > 0 {
		stopped = supervisor.CatchCtrlZ()
		defer stopped.Stop()
	}
	defer w.messages.show("")
	second := time.NewTicker(time.Second) // it says for how long, and the terminal may get another width
	defer second.Stop()
	var now standing
	var log pace
	for {
		select {
		case <-w.ctx.Done():
			return
		case <-stopped.Typed:
			w.messages.show("")
			stopped.Suspend()
		case next := <-w.standings:
			first := now.what == ""
			if now = next; !first { // it may last for a moment only
				continue
			}
		case <-second.C:
		}
		if now.what == "" {
			continue
		}
		text := printable.Line(now.String())
		if columns := supervisor.Columns(w.ErrOut); columns > 0 {
			w.messages.show(cut("distlock: "+text, columns-1))
		} else if log.isDue(now.news(), time.Now()) {
			w.say("%s", text)
		}
	}
}

// pace says when a log gets news.
type pace struct {
	told, seen string
	pause      time.Duration // after what was told
	next       time.Time     // nothing is told before
}

// isDue is asked once a second. The first news is told at once, and others if they last until the next
// second.
func (p *pace) isDue(news string, now time.Time) bool {
	lasts := p.told == "" || p.seen == news
	if p.seen = news; !lasts || news == p.told || now.Before(p.next) {
		return false
	}
	p.pause = min(max(2*p.pause, firstPause), longestPause)
	p.told, p.next = news, now.Add(p.pause)
	return true
}
