package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/lock"
)

// held is a client's hold.
type held struct {
	*lock.Hold
	id        string
	once      bool
	locks     sets.Set[string] // its own and those of the enclosing holds; never modified
	releasing chan struct{}    // held during a release, so that a DELETE gets its own result
	unsettled bool             // the last release has failed and can be retried; guarded by releasing

	notified     context.Context // done once the client has been told to stop, or its stream has ended
	markNotified context.CancelFunc
}

func newHeld(h *lock.Hold, req request, enclosing sets.Set[string]) *held {
	id := path.Base(h.Owner())
	if ptr.Deref(req.reentrant, false) { // it can have the same owner as the enclosing hold
		id = string(uuid.NewUUID())
	}
	notified, markNotified := context.WithCancel(context.Background())
	return &held{
		Hold: h, id: id, once: req.once != nil, locks: enclosing.Union(sets.New(req.names...)),
		releasing: make(chan struct{}, 1), notified: notified, markNotified: markNotified,
	}
}

// find returns a hold, or responds with an error and returns nil.
func (a *Agent) find(w http.ResponseWriter, id string) *held {
	h, ok := a.holds.Load(id)
	if !ok {
		reject(w, http.StatusGone, "hold %.100q: has ended or is unknown: use the id from the response to POST /v1/locks/NAME", id)
		return nil
	}
	return h.(*held)
}

func (a *Agent) check(w http.ResponseWriter, r *http.Request, _ []byte) {
	h := a.find(w, r.PathValue("id"))
	if h == nil {
		return
	}
	if err := h.Check(r.Context()); err != nil {
		rejectHold(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	writeJSON(w, h.firstLine())
}

// release responds once the release, and the run-once record if requested, is stored.
func (a *Agent) release(w http.ResponseWriter, r *http.Request, body []byte) {
	explicit := r.URL.Query().Get("done")
	if explicit != "" && explicit != "true" {
		reject(w, http.StatusBadRequest, "done: %.100q: must be true, or omitted if the work has failed", explicit)
		return
	}
	h := a.find(w, r.PathValue("id"))
	if h == nil {
		return
	}
	switch done, err := parseDone(r.URL, body); {
	case err != nil && h.once:
		reject(w, http.StatusBadRequest, "%v: send ?done=true if the work has succeeded, and nothing if it has failed; the lock is still held", err)
	case explicit != "" && !h.once:
		reject(w, http.StatusBadRequest, "done: true: the lock was not acquired with once, so there is no work to record: omit it")
	case done:
		a.finish(r.Context(), w, h, h.Complete)
	default:
		a.finish(r.Context(), w, h, h.Release)
	}
}

// parseDone reports whether a release records success. It fails for input that might be meant to, so
// that a typo cannot silently let the work run again.
func parseDone(u *url.URL, body []byte) (bool, error) {
	done := u.Query().Get("done") == "true" || u.RawQuery == "done"
	if !done && u.RawQuery != "" {
		return false, fmt.Errorf("?%.100s: unknown parameter", u.RawQuery)
	}
	if done || len(body) == 0 {
		return done, nil
	}
	var field *bool
	err := decodeFields(body, map[string]any{"done": &field}, `{"done": true}`)
	return err == nil && ptr.Deref(field, false), err
}

func (a *Agent) finish(ctx context.Context, w http.ResponseWriter, h *held, release func(context.Context) error) {
	h.releasing <- struct{}{}
	defer func() { <-h.releasing }()
	err := release(ctx)
	h.unsettled = mayRetry(err)
	if !h.unsettled {
		a.holds.Delete(h.id)
	}
	if err != nil {
		rejectHold(w, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// mayRetry reports whether a release has failed with an unknown outcome.
func mayRetry(err error) bool {
	return err != nil && (errors.Is(err, lock.ErrUnavailable) || !errors.Is(err, lock.ErrNotHeld))
}
