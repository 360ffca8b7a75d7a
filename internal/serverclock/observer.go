package serverclock

import (
	"net/http"
	"sync"
	"time"
)

// Observer learns the API server's time from the responses to other requests, so it sends none of its own. The zero
// value is ready to use. It is safe for concurrent use.
type Observer struct {
	mu       sync.Mutex
	date     time.Time // of the last response
	received time.Time // only its monotonic reading is used
}

// Wrap returns a transport whose responses the Observer reads.
func (o *Observer) Wrap(next http.RoundTripper) http.RoundTripper {
	return observedTransport{observer: o, next: next}
}

// Now returns the API server's time, or the zero time if no response has had a date. The result is up to a second
// behind, or more after the machine was suspended. It does not depend on the local wall clock.
func (o *Observer) Now() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.date.IsZero() {
		return time.Time{}
	}
	return o.date.Add(time.Since(o.received))
}

func (o *Observer) observe(response *http.Response) {
	date, err := http.ParseTime(response.Header.Get("Date"))
	if err != nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.date = date
	o.received = time.Now()
}

type observedTransport struct {
	observer *Observer
	next     http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t observedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err == nil {
		t.observer.observe(response)
	}
	return response, err
}

// WrappedRoundTripper lets client-go find the underlying transport.
func (t observedTransport) WrappedRoundTripper() http.RoundTripper { return t.next }
