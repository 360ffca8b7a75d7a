package memory

import (
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Latency imitates the timing of a real cluster. With the zero value, everything happens at once.
type Latency struct {
	// Lag is how long the controller takes to react. Unless it is zero, status.waiting is updated as rarely as in a
	// real cluster.
	Lag time.Duration
	// Write, unless it is nil, returns the time between a write's arrival and its effect. The controller's status
	// updates then take that long too, and can conflict with the clients'.
	Write func() time.Duration
	// Process, unless it is nil, blocks while the API server is working on a status update of the controller, before
	// the write. It needs Write.
	Process func(v1alpha1.DistLockStatus)
}

// SetLatency changes the cluster's timing.
func (c *Cluster) SetLatency(l Latency) { c.transact(func() { c.latency = l }) }

// HasLatency reports whether writes take time.
func (c *Cluster) HasLatency() (has bool) {
	c.transact(func() { has = c.latency.Write != nil })
	return has
}

// writeDelay returns when a write to a lock, which can be nil, takes effect. Those to one lock keep their order.
func (c *Cluster) writeDelay(e *entry) time.Duration {
	delay := c.latency.Write()
	if e != nil {
		delay = max(delay, time.Until(e.lastWrite)+1)
		e.lastWrite = time.Now().Add(delay)
	}
	return delay
}

// delayOf returns when a request takes effect. The API server rejects a stale update without a write.
func (c *Cluster) delayOf(req *http.Request, body []byte) time.Duration {
	if c.latency.Write == nil || req.Method == http.MethodGet {
		return 0
	}
	if !strings.HasSuffix(req.URL.Path, "/status") {
		return c.writeDelay(nil)
	}
	e := c.locks[path.Base(path.Dir(req.URL.Path))]
	update, err := decoded(body, func(l *v1alpha1.DistLock) (*v1alpha1.DistLock, error) { return l, nil })
	if e == nil || err != nil || update.ResourceVersion != e.lock.ResourceVersion {
		return 0
	}
	return c.writeDelay(e)
}

// storeSlowly stores a decision of the controller after the latency of a write, unless the lock changes first. The
// controller ignores the lock until then, and during the lull that follows.
func (c *Cluster) storeSlowly(e *entry, d decision) {
	read, began := e.lock, time.Now()
	e.writing = true
	store := func() {
		e.writing = false
		c.dirty.Insert(read.Name)
		conflicted := e.lock != read
		if !conflicted {
			c.apply(e, d)
		}
		e.lull = protocol.Lull{Began: time.Now(), Took: time.Since(began), Holds: e.lock.Status.Holders, Conflicted: conflicted}
	}
	write := func() { c.after(c.writeDelay(e), store) }
	process := c.latency.Process
	if process == nil {
		write()
		return
	}
	go func() {
		process(d.next.Status)
		c.transact(write)
	}()
}

// lullLeft returns how much longer the controller leaves a lock to other writers, or zero.
func (e *entry) lullLeft() time.Duration {
	left := e.lull.Left(time.Now(), func(owner string) time.Duration {
		if seen, holds := e.holds[owner]; holds {
			return time.Since(seen.Changed)
		}
		return 0
	})
	if left == 0 {
		e.lull = protocol.Lull{}
	}
	return left
}

// after runs f in a later transaction.
func (c *Cluster) after(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() { c.transact(f) })
}
