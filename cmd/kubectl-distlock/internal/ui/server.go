// Package ui serves a web page about a cluster's locks to one user's browser, on loopback only. The page shows a live
// View, and the Details of one lock.
//
// The browser gets the secret from the fragment of the start URL, which it sends to no server and which the page
// removes from the address bar. The tabs share it through the local storage of this port. Each data request carries the
// secret in a header. A cookie would be sent to every port of this machine, on which other users may listen.
package ui

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/loopback"
)

const (
	// minUpdateInterval is the minimum time between updates, so that a busy cluster costs little.
	minUpdateInterval = 300 * time.Millisecond
	// heartbeatInterval is the longest pause between updates, each of which tells the page how old its data is.
	heartbeatInterval = time.Second
	// requestTimeout limits how long the browser may take to send a request.
	requestTimeout = 10 * time.Second
	// shutdownTimeout is how long a revocation in progress can delay the shutdown.
	shutdownTimeout = 5 * time.Second
	// maxRequestSize is the maximum size of a request body, in bytes.
	maxRequestSize = 16 << 10
)

//go:embed page
var files embed.FS

// Server serves the page.
type Server struct {
	Source Source
	// Secret authenticates the page's requests.
	Secret string
	// PendingSignIn, unless it is nil, returns an error while requests are waiting for the user to sign in.
	PendingSignIn func() error
}

// Serve serves requests until ctx ends.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	server := &http.Server{Handler: s.handler(ctx), ReadHeaderTimeout: requestTimeout, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	inTime, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if server.Shutdown(inTime) != nil {
		return server.Close()
	}
	return nil
}

// handler returns the routes. Streams of views end with stopping.
func (s *Server) handler(stopping context.Context) http.Handler {
	page, err := fs.Sub(files, "page")
	if err != nil {
		panic(err) // the directory is embedded
	}
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(page))
	mux.Handle("GET /view", s.secret(func(w http.ResponseWriter, r *http.Request) { s.view(stopping, w, r) }))
	mux.Handle("GET /lock", s.secret(s.details))
	mux.Handle("POST /revoke", s.secret(s.revoke))
	return guard(mux)
}

// view streams updates, one per line.
func (s *Server) view(stopping context.Context, w http.ResponseWriter, r *http.Request) {
	from, err := strconv.Atoi(r.FormValue("from"))
	if err != nil || from < 0 {
		writeError(w, http.StatusBadRequest, "from: %q: must be a non-negative integer", r.FormValue("from"))
		return
	}
	q := Query{Search: r.FormValue("search"), Show: r.FormValue("show"), From: from}
	w.Header().Set("Content-Type", "application/x-ndjson")
	var sent []byte
	for {
		changed := s.Source.Changed()
		v := s.Source.View(q)
		encoded, err := json.Marshal(v)
		if err != nil {
			return
		}
		next := s.newUpdate(v.Freshness)
		if !bytes.Equal(encoded, sent) {
			next.View = encoded
			sent = encoded
		}
		if !send(w, next) || !wait(stopping, r, minUpdateInterval, nil) || !wait(stopping, r, heartbeatInterval, changed) {
			return
		}
	}
}

// update is a line in the stream of views. It has durations instead of times, because the browser can have another clock.
type update struct {
	View       json.RawMessage `json:"view,omitempty"` // only if it has changed
	Age        *int64          `json:"age"`            // in milliseconds; nil until the data has been read
	CurrentFor int64           `json:"currentFor"`     // in milliseconds
	Failure    string          `json:"failure"`        // why the data is not current, or will not stay so
}

func (s *Server) newUpdate(f Freshness) update {
	u := update{CurrentFor: f.CurrentFor().Milliseconds()}
	if !f.Confirmed.IsZero() {
		u.Age = new(f.Age().Milliseconds())
	}
	failure := f.Failure
	if s.PendingSignIn != nil { // no request reports that until it times out
		failure = cmp.Or(s.PendingSignIn(), failure)
	}
	if failure != nil {
		u.Failure = failure.Error()
	}
	return u
}

// send writes a line, and reports whether the client is still connected.
func send(w http.ResponseWriter, u update) bool {
	return json.NewEncoder(w).Encode(u) == nil && http.NewResponseController(w).Flush() == nil
}

// wait waits for a timeout or a change. It reports whether the request is still active.
func wait(stopping context.Context, r *http.Request, most time.Duration, changed <-chan struct{}) bool {
	timer := time.NewTimer(most)
	defer timer.Stop()
	select {
	case <-stopping.Done():
		return false
	case <-r.Context().Done():
		return false
	case <-changed:
	case <-timer.C:
	}
	return true
}

func (s *Server) details(w http.ResponseWriter, r *http.Request) {
	details, err := s.Source.Details(r.Context(), r.FormValue("namespace"), r.FormValue("lock"), r.FormValue("owner"))
	answer(w, details, err)
}

func (s *Server) revoke(w http.ResponseWriter, r *http.Request) {
	var h HoldRef
	if err := json.NewDecoder(io.LimitReader(r.Body, maxRequestSize)).Decode(&h); err != nil {
		writeError(w, http.StatusBadRequest, "the request must be a JSON object: %v", err)
		return
	}
	next, err := s.Source.Revoke(context.WithoutCancel(r.Context()), h) // even if the page is closed meanwhile
	if changed, is := errors.AsType[ForecastChangedError](err); is {
		answer(w, map[string]Forecast{"revoking": changed.Revoking}, nil)
		return
	}
	answer(w, map[string]Advice{"next": next}, err)
}

func answer(w http.ResponseWriter, value any, err error) {
	if _, isOutage := errors.AsType[OutageError](err); isOutage {
		writeError(w, http.StatusServiceUnavailable, "%v", err)
		return
	}
	if err != nil {
		writeError(w, http.StatusBadGateway, "%v", err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value) //nolint:errchkjson // if it can't be written, the page is gone
}

// writeError responds with a plain-text error. Its header lets the page tell it from the error of a proxy, which may have
// forwarded the request.
func writeError(w http.ResponseWriter, status int, format string, args ...any) {
	w.Header().Set("Distlock-Error", "true")
	http.Error(w, fmt.Sprintf(format, args...), status)
}

// secret rejects requests without the secret.
func (s *Server) secret(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !loopback.HasSecret(r, s.Secret) {
			writeError(w, http.StatusUnauthorized, "unauthorized: open the complete URL that kubectl distlock ui printed")
			return
		}
		next(w, r)
	})
}
