// Package ui serves a page about the locks of a cluster to the browser of one user, on this machine
// alone. The page shows a View that follows the cluster, and the Details of one lock.
//
// A browser knows the secret only from the part of the start URL behind #. It sends that part to no
// server, and the page takes it out of the address bar. Each request for data has the secret in a
// header. A cookie would be simpler, but a browser sends it to all ports of this machine, and other
// users may listen on those.
package ui

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/distlock-dev/distlock/internal/loopback"
)

const (
	// calm is how long the page gets nothing after a change, so that a busy cluster costs little.
	calm = 300 * time.Millisecond
	// beat is how often the page gets at least an empty line. So it learns when the connection is dead.
	beat = 5 * time.Second
	// requestTime is how long the browser may take to send a request.
	requestTime = 10 * time.Second
	// timeToEnd is how long a revocation may take to end when the server has to.
	timeToEnd = 5 * time.Second
	// largestRequest is the size of a request's body at most, in bytes.
	largestRequest = 16 << 10
)

//go:embed page
var files embed.FS

// Server serves the page.
type Server struct {
	Source Source
	// Secret is what the page has to send.
	Secret string
}

// Serve answers requests until ctx ends.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	server := &http.Server{Handler: s.handler(ctx), ReadHeaderTimeout: requestTime, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	inTime, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeToEnd)
	defer cancel()
	if server.Shutdown(inTime) != nil {
		return server.Close()
	}
	return nil
}

// handler answers requests. Views go on until stopping ends.
func (s *Server) handler(stopping context.Context) http.Handler {
	page, err := fs.Sub(files, "page")
	if err != nil {
		panic(err) // the folder is in the program
	}
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(page))
	mux.Handle("GET /view", s.secret(func(w http.ResponseWriter, r *http.Request) { s.view(stopping, w, r) }))
	mux.Handle("GET /lock", s.secret(s.details))
	mux.Handle("POST /revoke", s.secret(s.revoke))
	return guard(mux)
}

// view sends a View, and again when it has changed, one in each line.
func (s *Server) view(stopping context.Context, w http.ResponseWriter, r *http.Request) {
	from, err := strconv.Atoi(r.FormValue("from"))
	if err != nil || from < 0 {
		refuse(w, http.StatusBadRequest, "from: %q: must be a non-negative integer", r.FormValue("from"))
		return
	}
	q := Query{Search: r.FormValue("search"), Show: r.FormValue("show"), From: from}
	w.Header().Set("Content-Type", "application/x-ndjson")
	var sent []byte
	for {
		changed := s.Source.Changed()
		line, err := json.Marshal(s.Source.View(q))
		if err != nil || bytes.Equal(line, sent) {
			line = nil
		} else {
			sent = line
		}
		if !send(w, line) || !wait(stopping, r, calm, nil) || !wait(stopping, r, beat, changed) {
			return
		}
	}
}

// send writes a line, which may be empty, and reports whether somebody may read it.
func send(w http.ResponseWriter, line []byte) bool {
	_, err := w.Write(append(slices.Clip(line), '\n'))
	return err == nil && http.NewResponseController(w).Flush() == nil
}

// wait waits for a time or for a change. It reports whether the request goes on.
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
	if err := json.NewDecoder(io.LimitReader(r.Body, largestRequest)).Decode(&h); err != nil {
		refuse(w, http.StatusBadRequest, "the request must be a JSON object: %v", err)
		return
	}
	next, err := s.Source.Revoke(context.WithoutCancel(r.Context()), h) // also if the page is closed meanwhile
	answer(w, map[string]string{"next": next}, err)
}

func answer(w http.ResponseWriter, value any, err error) {
	if err != nil {
		refuse(w, http.StatusBadGateway, "%v", err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value) //nolint:errchkjson // if it can't be written, the page is gone
}

// refuse answers with an error, as text.
func refuse(w http.ResponseWriter, status int, format string, args ...any) {
	http.Error(w, fmt.Sprintf(format, args...), status)
}

// secret lets only those through who know the secret.
func (s *Server) secret(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !loopback.HasSecret(r, s.Secret) {
			refuse(w, http.StatusUnauthorized, "unauthorized: open the complete URL that kubectl distlock ui printed")
			return
		}
		next(w, r)
	})
}
