package clients

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// ending is how the outer block ends.
type ending string

const (
	success      ending = "success"
	failure      ending = "error"
	cancellation ending = "cancellation"
	loss         ending = "loss"
)

// nestedState is the state of the nested request at that time.
type nestedState string

const (
	waiting    nestedState = "waiting"
	holding    nestedState = "holding" // for the same lock, with reentrant
	notStarted nestedState = "not started"
)

// The outcomes of a nested request.
const (
	runs             = "ok after its block"
	neverRuns        = "Lost without its block"
	lostWhileRunning = "Lost after its block"
)

// nestingTable shows that a waiting request outlives only a block that has succeeded.
var nestingTable = []struct {
	outer               ending
	nested              nestedState
	sameLock, otherLock string
}{
	{outer: success, nested: waiting, sameLock: runs, otherLock: runs},
	{outer: failure, nested: waiting, sameLock: neverRuns, otherLock: neverRuns},
	{outer: cancellation, nested: waiting, sameLock: neverRuns, otherLock: neverRuns},
	{outer: loss, nested: waiting, sameLock: neverRuns, otherLock: neverRuns},
	{outer: success, nested: holding, sameLock: lostWhileRunning, otherLock: runs},
	{outer: failure, nested: holding, sameLock: lostWhileRunning, otherLock: runs},
	{outer: cancellation, nested: holding, sameLock: lostWhileRunning, otherLock: runs},
	{outer: loss, nested: holding, sameLock: lostWhileRunning, otherLock: runs},
	{outer: success, nested: notStarted, sameLock: runs, otherLock: runs},
	{outer: failure, nested: notStarted, sameLock: runs, otherLock: runs},
	{outer: cancellation, nested: notStarted, sameLock: runs, otherLock: runs},
	{outer: loss, nested: notStarted, sameLock: runs, otherLock: runs},
}

// nesting plays all cells of nestingTable with one driver, whose outer block holds "ledger".
type nesting struct {
	*scene
	subject *process
	rival   *process    // holds "other" to keep a request waiting
	sent    atomic.Bool // the subject has sent a nested request that the agent lets wait
	// mayRespond withholds the response to that request until it is closed.
	mayRespond atomic.Pointer[chan struct{}]
}

func playNestingTable(s *scene) {
	s.startTestAgent()
	n := &nesting{scene: s, rival: s.client()}
	s.intercept(n.observe)
	n.subject = s.client()
	for _, row := range nestingTable {
		for lock, want := range map[string]string{"ledger": row.sameLock, "other": row.otherLock} {
			got := n.play(row.outer, row.nested, lock)
			if got != want {
				s.Errorf("%s while the request for %s is %s: %s, want %s", row.outer, lock, row.nested, got, want)
			}
		}
	}
}

func (n *nesting) observe(w http.ResponseWriter, r *http.Request, agent http.Handler) {
	body, _ := io.ReadAll(r.Body) // an incomplete request has no wait
	r.Body = io.NopCloser(bytes.NewReader(body))
	var options struct {
		WaitSeconds int
		Within      string
	}
	isNested := json.Unmarshal(body, &options) == nil && options.WaitSeconds > 0
	blockedByOuter := r.URL.Path == "/v1/locks/ledger" && options.Within != ""
	if isNested && !blockedByOuter {
		w = delayedWriter{w, r.Context(), *n.mayRespond.Load()}
		n.sent.Store(true)
	}
	agent.ServeHTTP(w, r)
}

// play returns the outcome of one cell's nested request.
func (n *nesting) play(outer ending, nested nestedState, lock string) string {
	mayRespond := make(chan struct{})
	n.mayRespond.Store(&mayRespond)
	respond := sync.OnceFunc(func() { close(mayRespond) })
	// The test agent can grant an expired lock before its holder has learned of the loss, which a real lease rules out.
	if outer != loss || nested != waiting {
		respond()
	}
	needsRival := nested == waiting && lock == "other"
	if needsRival {
		n.rival.do("hold other", "held")
	}
	n.subject.do("hold ledger", "held")
	n.nest(nested, lock)
	n.end(outer)
	respond()
	if needsRival {
		n.rival.do("end", "ok")
	}
	result, _, _ := strings.Cut(n.subject.do("join", ""), " ")
	if n.hasEntered() {
		return result + " after its block"
	}
	return result + " without its block"
}

func (n *nesting) nest(state nestedState, lock string) {
	fixture.Must(n, os.Truncate(n.log, 0))
	n.sent.Store(false)
	request := lock + " waitSeconds=600"
	switch state {
	case waiting:
		n.subject.send("nest " + request)
		fixture.Until(n.T, "the nested request is waiting", n.sent.Load)
	case holding:
		n.subject.send("nest " + request + " reentrant=true")
		fixture.Until(n.T, "the nested block is running", n.hasEntered)
	case notStarted:
		n.subject.send("nest-later " + request)
	}
}

func (n *nesting) end(how ending) {
	switch how {
	case success:
		n.subject.do("end", "ok")
	case failure:
		n.subject.do("fail", "failed")
	case cancellation:
		n.subject.send("cancel")
		if n.driver[0] == "python3" {
			n.subject.expect("canceled")
		} else {
			n.subject.do("end", "ok")
		}
	case loss:
		n.expire("ledger", "")
		n.subject.do("await-loss", "notified")
		n.subject.do("end", "Lost")
	}
}

// hasEntered reports whether the nested block has started.
func (n *nesting) hasEntered() bool {
	log, err := os.ReadFile(n.log)
	fixture.Must(n, err)
	return len(log) > 0
}
