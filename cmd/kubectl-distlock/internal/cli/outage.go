package cli

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/printable"
)

// outageNoticeDelay is how long reads must fail or hang before the user is told.
const outageNoticeDelay = 5 * time.Second

// outageNotice tells the user once that a subcommand can't read what it is waiting for, and once that it can again. It
// is safe for concurrent use.
type outageNotice struct {
	cluster *Cluster

	mu      sync.Mutex
	timer   *time.Timer // runs from the first read since the last successful one
	failure error       // of the last read
	printed bool
}

// observe runs a read. A nil notice prints nothing.
func (n *outageNotice) observe(ctx context.Context, read func() error) error {
	if n == nil {
		return read()
	}
	n.begin()
	err := read()
	if !errors.Is(ctx.Err(), context.Canceled) {
		n.end(err)
	}
	return err
}

func (n *outageNotice) begin() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.timer == nil {
		n.timer = time.AfterFunc(outageNoticeDelay, n.print)
	}
}

func (n *outageNotice) end(err error) {
	n.mu.Lock()
	n.failure = err
	recovered := err == nil && n.printed
	n.mu.Unlock()
	if err == nil {
		n.stop()
	}
	if recovered {
		n.cluster.Infof("up to date again")
	}
}

// stop ends the current outage without a message.
func (n *outageNotice) stop() {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.timer != nil {
		n.timer.Stop()
	}
	n.timer = nil
	n.printed = false
}

func (n *outageNotice) print() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.timer == nil || n.printed {
		return
	}
	why := n.failure
	if why == nil {
		why = n.cluster.WhyLate()
	}
	n.printed = true
	n.cluster.Infof("not up to date, and still trying: %s", printable.Line(inspect.ExplainOutage(why).Error()))
}
