package clients

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"k8s.io/utils/ptr"
)

// orderCents is the amount of every order.
const orderCents = 1999

// payments stands in for a payment service. It records each call before it applies the idempotency key, and withholds
// the reply until the test sends it.
type payments struct {
	t   *testing.T
	url string
	// body replaces the body of each reply, unless it is nil.
	body atomic.Pointer[string]

	mu       sync.Mutex
	recorded []paymentCall
	prompt   bool // replies are no longer withheld
}

type paymentCall struct {
	key   string
	reply func()
}

func startPayments(t *testing.T) *payments {
	p := &payments{t: t}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

// chargeFor returns the ID of the one charge that an idempotency key creates.
func chargeFor(key string) string { return "charge-" + key }

func (p *payments) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body struct{ Cents int }
	err := json.NewDecoder(r.Body).Decode(&body)
	if err != nil || body.Cents != orderCents {
		p.t.Errorf("a call charges %d cents, want %d: %v", body.Cents, orderCents, err)
	}
	key := r.Header.Get("Idempotency-Key")
	select {
	case <-p.record(key):
		charge := fmt.Sprintf(`{"id": %q}`, chargeFor(key))
		_, _ = io.WriteString(w, ptr.Deref(p.body.Load(), charge)) // the caller may have been killed
	case <-p.t.Context().Done():
	}
}

// record returns a channel that is closed when the reply is due.
func (p *payments) record(key string) <-chan struct{} {
	due := make(chan struct{})
	call := paymentCall{key: key, reply: sync.OnceFunc(func() { close(due) })}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recorded = append(p.recorded, call)
	if p.prompt {
		call.reply()
	}
	return due
}

func (p *payments) calls() []paymentCall {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.recorded)
}

// replyToAll replies to the recorded calls and to all later ones.
func (p *payments) replyToAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.prompt = true
	for _, call := range p.recorded {
		call.reply()
	}
}

// expectKeys compares the sorted idempotency keys of all calls.
func (p *payments) expectKeys(want ...string) {
	p.t.Helper()
	var keys []string
	for _, call := range p.calls() {
		keys = append(keys, call.key)
	}
	slices.Sort(keys)
	if !slices.Equal(keys, want) {
		p.t.Fatalf("the payment service got calls with the keys %q, want %q", keys, want)
	}
}
