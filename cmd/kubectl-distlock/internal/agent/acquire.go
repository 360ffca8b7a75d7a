package agent

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/lock"
)

// Bounds of the interval between lines. If a client has sent a stray byte after its request, only a
// failed write reveals that it has disconnected.
const (
	minLineInterval = 100 * time.Millisecond
	maxLineInterval = 3 * time.Second
)

// retryWindow is how long a client can retry a DELETE that has failed, at least.
const retryWindow = 5 * time.Minute

const shuttingDown = "the agent is shutting down"

// line is one line of the response to a holder. Only the first line has the constant fields.
type line struct {
	ID    string `json:"id,omitempty"`
	Name  string `json:"name,omitempty"`
	Token string `json:"token,omitempty"` // a string, because JavaScript rounds large numbers
	Slot  string `json:"slot,omitempty"`
	// ValidForSeconds is how long the client may keep working if no other line arrives.
	ValidForSeconds float64 `json:"validForSeconds"`
	// Lost is why the client must stop.
	Lost string `json:"lost,omitempty"`
}

func (h *held) firstLine() line {
	return line{ID: h.id, Name: h.Name(), Token: strconv.FormatInt(h.Token(), 10), Slot: h.Slot(), ValidForSeconds: h.validFor()}
}

func (h *held) validFor() float64 {
	return max(0, time.Until(h.ValidUntil()).Truncate(time.Millisecond).Seconds())
}

// acquire responds once the lock is granted, and streams until the client disconnects.
func (a *Agent) acquire(w http.ResponseWriter, r *http.Request, body []byte) {
	req, err := parseRequest(r.PathValue("name"), body)
	switch {
	case r.URL.RawQuery != "":
		reject(w, http.StatusBadRequest, `?%.100s: query parameters are not supported: send a body such as {"waitSeconds": 60}`, r.URL.RawQuery)
	case err != nil:
		reject(w, http.StatusBadRequest, "%v", err)
	case a.stopping.Err() != nil && a.reenters(req): // the enclosing hold already delays the shutdown
		a.serveRequest(r.Context(), w, req)
	case a.stopping.Err() != nil:
		reject(w, http.StatusServiceUnavailable, "%s", shuttingDown)
	case !a.capacity.TryAcquire(1):
		w.Header().Set("Connection", "close")
		reject(w, http.StatusServiceUnavailable, "the agent has reached its limit of %d holders and waiters: retry later, or start another agent", maxLocks)
	default:
		defer a.capacity.Release(1)
		a.serveRequest(r.Context(), w, req)
	}
}

// reenters reports whether a request only shares locks that its enclosing holds have. A holder needs that to finish its
// work, so a shutdown allows it.
func (a *Agent) reenters(req request) bool {
	return ptr.Deref(req.reentrant, false) && a.enclosingLocks(req).HasAll(req.names...)
}

// enclosingLocks returns the locks of the holds around a request.
func (a *Agent) enclosingLocks(req request) sets.Set[string] {
	outer, found := a.holds.Load(ptr.Deref(req.within, ""))
	if !found {
		return nil
	}
	return outer.(*held).locks
}

//nolint:contextcheck // the request also depends on the enclosing hold and on the agent
func (a *Agent) serveRequest(connected context.Context, w http.ResponseWriter, req request) {
	scope := connected
	if req.within != nil {
		outer := a.find(w, *req.within)
		if outer == nil {
			return
		}
		scope = outer.Context()
	}
	waiting, cancel := context.WithCancel(scope)
	defer cancel()
	defer context.AfterFunc(connected, cancel)()
	if !a.reenters(req) {
		defer context.AfterFunc(a.stopping, cancel)()
	}
	h, err := req.acquire(waiting, a.Locks)
	switch {
	case err == nil:
		a.hold(connected, w, newHeld(h, req, a.enclosingLocks(req)))
	case errors.Is(err, lock.ErrAlreadyDone):
		w.WriteHeader(http.StatusNoContent)
	case a.stopping.Err() != nil:
		reject(w, http.StatusServiceUnavailable, "%s", shuttingDown)
	case connected.Err() != nil:
		reject(w, http.StatusBadRequest, "the client has closed its side of the connection: keep it open while you need the lock")
	case scope.Err() != nil:
		reject(w, http.StatusGone, "within: %v", context.Cause(scope))
	case a.TestCluster != nil && errors.Is(err, lock.ErrNoLock):
		rejectUnknownTestLock(w, req.names)
	default:
		rejectAcquisition(w, err)
	}
}

// hold keeps the lock until the client has stopped.
func (a *Agent) hold(ctx context.Context, w http.ResponseWriter, h *held) {
	forget := func() { a.holds.Delete(h.id) }
	a.holds.Store(h.id, h)
	promised := a.stream(ctx, w, h)
	h.releasing <- struct{}{}
	defer func() { <-h.releasing }()
	if err := h.Release(context.WithoutCancel(ctx)); mayRetry(err) {
		a.Logf("%v; the hold ends when its lease expires", err)
		h.unsettled = true
	}
	if h.unsettled { // the client can retry its DELETE, also after the release has succeeded
		time.AfterFunc(max(time.Until(promised), retryWindow), forget)
		return
	}
	forget()
}

// stream reports a hold's validity until the client has stopped or should have. It returns the latest
// deadline that the client was given.
func (a *Agent) stream(connected context.Context, w http.ResponseWriter, h *held) (promised time.Time) {
	defer h.markNotified()
	w.Header().Set("Content-Type", "application/jsonl")
	var longest time.Duration // validity
	send := func(l line) {
		if until := h.ValidUntil(); until.After(promised) {
			promised, longest = until, max(longest, time.Until(until))
		}
		writeJSON(w, l)
		_ = http.NewResponseController(w).Flush()
		if l.Lost != "" {
			h.markNotified()
		}
	}
	send(h.firstLine())
	ticker := time.NewTicker(min(max(time.Until(promised)/4, minLineInterval), maxLineInterval))
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			send(line{ValidForSeconds: h.validFor()})
			continue
		case <-connected.Done():
		case <-a.StopHolders:
			send(line{Lost: shuttingDown, ValidForSeconds: min(h.validFor(), stopTimeout.Seconds())})
			waitFor(connected, stopTimeout+time.Second) // allow for the line's delivery
		case <-h.Context().Done():
			if cause := context.Cause(h.Context()); !errors.Is(cause, lock.ErrNotHeld) { //nolint:contextcheck // the hold's cause
				send(line{Lost: cause.Error(), ValidForSeconds: h.validFor()})
				// The client needs the margin between its deadline and the expiry, which is a fifth of the lease.
				// A hold starts with at least two fifths left, so this outlasts it.
				waitFor(connected, time.Until(promised)+longest/2)
			}
		}
		return promised
	}
}

// waitFor returns when ctx ends or d has elapsed.
func waitFor(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-ctx.Done()
}
