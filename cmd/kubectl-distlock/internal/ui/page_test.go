package ui

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-rod/rod/lib/input"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/loopback"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/testing/browser"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// scripted is a Source whose content and results the test decides.
type scripted struct {
	revocations chan HoldRef
	results     chan error

	mu      sync.Mutex
	view    View
	details Details
	failure error // of Details
}

// newScripted has the locks backup, ledger and tape. anna has two holds on each.
func newScripted() *scripted {
	s := &scripted{revocations: make(chan HoldRef, 10), results: make(chan error, 1)}
	s.view = View{Namespace: "billing", Missing: []string{}, Requests: []Request{}, All: 3}
	for _, name := range []string{"backup", "ledger", "tape"} {
		s.view.Locks = append(s.view.Locks, Lock{Namespace: "billing", Name: name})
	}
	s.details = Details{Namespace: "billing"}
	emptySlices(&s.details)
	for i, reason := range []string{"load test", "<b>schema</b> migration"} {
		token := fmt.Sprint(i + 1)
		s.details.Holders = append(s.details.Holders, Holder{
			Name: "LockClaim/ledger-" + token, Summary: "anna, " + reason, Person: "anna", Owner: "claim/" + token, Token: token, Since: time.Now(),
		})
	}
	return s
}

// emptySlices replaces the nil slices of a struct, which JSON would turn into null.
func emptySlices(pointer any) {
	for _, field := range reflect.ValueOf(pointer).Elem().Fields() {
		if field.Kind() == reflect.Slice && field.IsNil() {
			field.Set(reflect.MakeSlice(field.Type(), 0, 0))
		}
	}
}

func (s *scripted) change(apply func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	apply()
}

func (*scripted) Changed() <-chan struct{} { return nil }

func (s *scripted) View(Query) View {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.view
	v.Locks = slices.Clone(v.Locks)
	v.Freshness = Freshness{Confirmed: time.Now(), MaxAge: 10 * time.Second}
	return v
}

func (s *scripted) Details(_ context.Context, _, lock, _ string) (*Details, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.details
	d.Holders = slices.Clone(d.Holders)
	for i := range d.Holders {
		d.Holders[i].Revoking.Locks = lock
	}
	return &d, s.failure
}

func (s *scripted) Revoke(_ context.Context, h HoldRef) (Advice, error) {
	s.revocations <- h
	return Advice{Text: "Revoked token " + h.Token}, <-s.results
}

// open shows the lock ledger.
func (s *scripted) open(t *testing.T) *browser.Page {
	t.Helper()
	listener, err := loopback.Listen(t.Context(), 0)
	fixture.Must(t, err)
	go func() { _ = (&Server{Source: s, Secret: "test"}).Serve(t.Context(), listener) }()
	p := browser.Start(t).Open(t, "http://"+listener.Addr().String()+"/#secret=test")
	p.Resize(t, 1280)
	p.AwaitText(t, "Live")
	p.Click(t, "[data-key='billing/ledger'] a", 1)
	p.AwaitText(t, "Revoke the hold of anna")
	return p
}

// awaitDialog waits until the open dialog shows each text.
func awaitDialog(t *testing.T, p *browser.Page, texts ...string) {
	t.Helper()
	for _, text := range texts {
		p.Until(t, fmt.Sprintf("document.querySelector('dialog[open]').innerText.includes(%q)", text))
	}
}

// pressButton operates a button with the keyboard.
func pressButton(t *testing.T, p *browser.Page, selector string) {
	t.Helper()
	p.Eval(t, fmt.Sprintf("document.querySelector(%q).focus()", selector))
	p.Press(t, input.Enter)
}

// The dialog says which of a person's holds it revokes. It stays open until it shows the result, wherever the page goes.
func TestPage_RevokeDialog_Slow(t *testing.T) {
	s := newScripted()
	p := s.open(t)
	pressButton(t, p, ".holders li:last-child button")
	awaitDialog(t, p, "Revoke the hold of anna on ledger?", "anna, <b>schema</b> migration", "LockClaim/ledger-2, with token 2")
	pressButton(t, p, "#revoke")
	if got, want := <-s.revocations, (HoldRef{Namespace: "billing", Lock: "ledger", Owner: "claim/2", Token: "2"}); got != want {
		t.Errorf("it revokes %+v, want %+v", got, want)
	}
	for _, key := range []input.Key{input.Escape, input.Escape, input.Enter} {
		p.Press(t, key)
	}
	p.Eval(t, "location.hash = 'namespace=billing&lock=tape'")
	p.Until(t, "document.title.startsWith('tape')")
	awaitDialog(t, p, "Revoking…")
	s.results <- nil
	awaitDialog(t, p, "Revoked token 2", "The hold of anna on ledger", "schema")
	p.Click(t, "#dismiss", 2)
	awaitDialog(t, p, "Revoked token 2") // a double click on Revoke does not dismiss the result
	p.Press(t, input.Enter)
	p.Until(t, "!document.querySelector('dialog').open && document.activeElement.id === 'details'")
	if shown := fmt.Sprint(p.Eval(t, "document.body.innerText")); strings.Contains(shown, "Revoked") || len(s.revocations) > 0 {
		t.Errorf("after %d further revocations, the page shows:\n%s", len(s.revocations), shown)
	}

	p.AwaitText(t, "Revoke the hold of anna")
	pressButton(t, p, ".holders li:first-child button")
	awaitDialog(t, p, "on tape?", "anna, load test", "Cancel")
	s.results <- errors.New("forbidden")
	pressButton(t, p, "#revoke")
	awaitDialog(t, p, "Nothing was revoked: forbidden")
}

// The focus stays on its element while parts appear before it, disappear, or change their order.
func TestPage_UpdateKeepsFocus_Slow(t *testing.T) {
	s := newScripted()
	p := s.open(t)
	settings := "[...document.querySelectorAll('summary')].at(-1)"
	for i, element := range []string{"document.querySelector('.holders li:last-child button')", settings, "document.querySelector('.locks tr:last-child a')"} {
		p.Eval(t, "window.focused = "+element+"; window.focused.focus()")
		for round := range 2 {
			marker := fmt.Sprintf("update %d.%d", i, round)
			s.change(func() {
				s.view.Server = marker
				slices.Reverse(s.view.Locks)
				s.details.Holders = []Holder{s.details.Holders[1], s.details.Holders[0]}
				s.details.Problems = slices.Repeat([]Finding{{Problem: diagnosis.Problem{Message: "stuck"}}}, 1-round)
				s.details.NotRecorded = []string{"in " + marker}
			})
			p.AwaitText(t, "· "+marker, "n "+marker)
			if p.Eval(t, "document.activeElement === window.focused") != true {
				t.Errorf("after %s, the focus has left %s", marker, element)
			}
		}
	}
}

// Each section stays as the user has left it, also if another one disappears or a request fails.
func TestPage_UpdateKeepsSections_Slow(t *testing.T) {
	const openSections = "[...document.querySelectorAll('details[open] summary')].map((s) => s.innerText).join()"
	s := newScripted()
	p := s.open(t)
	p.Eval(t, "[...document.querySelectorAll('summary')].find((s) => s.innerText === 'Text version').click()")
	s.change(func() { s.details.Holders = []Holder{} })
	p.Until(t, "!document.body.innerText.includes('Troubleshooting')")
	if open := p.Eval(t, openSections); open != "Text version" {
		t.Errorf("after the release, %q is open", open)
	}
	s.change(func() { s.failure = errors.New("an outage") })
	p.AwaitText(t, "n outage")
	s.change(func() { s.failure = nil })
	p.AwaitText(t, "Settings")
	if open := p.Eval(t, openSections); open != "Text version" {
		t.Errorf("after the outage, %q is open", open)
	}
}

// Going back restores the search field, also while it has the focus.
func TestPage_BackRestoresSearch_Slow(t *testing.T) {
	p := newScripted().open(t)
	p.Eval(t, "document.querySelector('#search').focus()")
	p.Type(t, "nightly")
	p.Until(t, "location.hash.includes('search=nightly')")
	p.Eval(t, "history.back()")
	p.Until(t, "location.hash === '' && document.querySelector('#search').value === ''")
	p.Eval(t, "history.forward()")
	p.Until(t, "document.querySelector('#search').value === 'nightly'")
}

// Without an update, the page is Live for as long as the last one said, and its details for less than 15 seconds. One script
// sets the page's clock and asks, so no real time counts.
func TestPage_FreshnessRunsOut_Slow(t *testing.T) {
	got := newScripted().open(t).Eval(t, `import("./freshness.js").then(({ freshness, recordDetails, recordUpdate }) => {
		const began = Date.now();
		const labelAt = (milliseconds) => {
			Date.now = () => began + milliseconds;
			return freshness().label;
		};
		labelAt(0);
		recordDetails(began);
		recordUpdate({ age: 0, currentFor: 10000, failure: "" });
		const labels = [labelAt(9999), labelAt(10000)];
		recordUpdate({ age: 0, currentFor: 10000, failure: "" });
		return [...labels, labelAt(13000), labelAt(15000)].join();
	})`)
	if want := "Live,Not up to date,Live,Not up to date"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The answer for a multi-lock Job has a line for each lock, and no replacement character between them.
func TestPage_AnswerWithSeveralLines_Slow(t *testing.T) {
	s := newScripted()
	s.details.Answer = "ledger is free.\ntape is held."
	got := s.open(t).Eval(t, "[...document.querySelectorAll('.answer p')].map((p) => p.innerText).join('|')")
	if want := "ledger is free.|tape is held."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// If the forecast has changed, the dialog shows the new one and asks again. The second answer confirms that one.
func TestPage_ForecastHasChanged_Slow(t *testing.T) {
	s := newScripted()
	s.details.Holders[0].Revoking.Text = "It queues again."
	p := s.open(t)
	pressButton(t, p, ".holders li:first-child button")
	awaitDialog(t, p, "It queues again.")
	s.results <- ForecastChangedError{Revoking: Forecast{Advice: Advice{Text: "It fails."}, Locks: "ledger, tape"}}
	pressButton(t, p, "#revoke")
	awaitDialog(t, p, "Revoke the hold of anna on ledger, tape?", "It fails.", "Nothing was revoked, because the effect has changed")
	p.Until(t, "document.activeElement.id === 'keep'")
	p.Capture(t, "forecast-changed")
	s.results <- nil
	pressButton(t, p, "#revoke")
	awaitDialog(t, p, "Revoked token 1")
	if first, second := <-s.revocations, <-s.revocations; first.Forecast != "It queues again." || second.Forecast != "It fails." {
		t.Errorf("it has confirmed %+v and %+v", first, second)
	}
}

// The Tab key reaches a command and selects it, and an update keeps it selected.
func TestPage_KeyboardSelectsCommand_Slow(t *testing.T) {
	const command = "kubectl distlock resume --context prod -n billing ledger --id restore"
	s := newScripted()
	s.details.Problems = []Finding{{Problem: diagnosis.Problem{Message: "It is paused"}, Command: command}}
	p := s.open(t)
	p.Eval(t, "document.querySelector('#details header a').focus()")
	p.Press(t, input.Tab)
	s.change(func() { s.details.NotRecorded = []string{"an update"} })
	p.AwaitText(t, "n update")
	if selected := p.Eval(t, "getSelection().toString()"); selected != command {
		t.Errorf("the selection is %q", selected)
	}
	p.Capture(t, "command-selected")
	p.Press(t, input.Tab)
	p.Until(t, "getSelection().toString() === ''")
}

// From its first failed request, an outage leaves the last good details with their age. It does not bring back those that a
// later answer has replaced.
func TestPage_OutageKeepsDetails_Slow(t *testing.T) {
	outage := OutageError{Err: errors.New("connection refused")}
	s := newScripted()
	p := s.open(t)
	s.change(func() { s.failure = outage })
	p.AwaitText(t, "These details are ", "anna, load test")
	p.Capture(t, "outage")
	s.change(func() { s.failure = errors.New("it does not exist") })
	p.AwaitText(t, "does not exist")
	s.change(func() { s.failure = outage })
	p.AwaitText(t, "onnection refused")
	p.Until(t, "!document.body.innerText.includes('anna')")
}

// A response that arrives after a later one is ignored.
func TestPage_LateResponse_Slow(t *testing.T) {
	s := newScripted()
	p := s.open(t)
	p.Eval(t, `{
		const real = window.fetch;
		window.fetch = async (path, options) => {
			const response = await real(path, options);
			if (!path.startsWith("lock?") || window.deliver) return response;
			const details = await response.json();
			await new Promise((resolve) => { window.deliver = resolve; });
			return { ok: true, json: async () => details };
		};
	}`)
	p.Until(t, "window.deliver")
	s.change(func() { s.details.Holders = []Holder{} })
	p.Eval(t, "document.dispatchEvent(new Event('visibilitychange'))") // it sends another request
	p.Until(t, "!document.body.innerText.includes('anna')")
	if p.Eval(t, "window.deliver(), new Promise((done) => setTimeout(() => done(document.body.innerText.includes('anna'))))") != false {
		t.Error("the page has returned to the earlier holders")
	}
}

// The dialog for a Job gives the effect of each button, after any caution.
func TestPage_EffectOfEachButton_Slow(t *testing.T) {
	s := newScripted()
	s.details.Holders[0].IsJob = true
	s.details.Holders[0].Revoking = Forecast{Advice: Advice{Text: "It queues again."}, Failing: "It fails.", Caution: "The controller must return."}
	p := s.open(t)
	pressButton(t, p, ".holders li:first-child button")
	awaitDialog(t, p, "The controller must return.", "Revoke: It queues again.", "Revoke and fail the Job: It fails.")
	p.Capture(t, "effects")
}

// A proxy's error page is shown as its status line. It does not prove that nothing was revoked, even as plain text.
func TestPage_ErrorPageOfProxy_Slow(t *testing.T) {
	p := newScripted().open(t)
	for _, contentType := range []string{"text/html", "text/plain; charset=utf-8"} {
		pressButton(t, p, ".holders li:first-child button")
		p.Eval(t, fmt.Sprintf(`void (window.fetch = async () =>
			new Response("<html><h1>nginx</h1></html>", {status: 504, statusText: "Gateway Time-out", headers: {"Content-Type": %q}}))`, contentType))
		pressButton(t, p, "#revoke")
		awaitDialog(t, p, "may have been revoked", "a proxy has responded with 504 Gateway Time-out")
		p.Until(t, "!document.body.innerText.includes('nginx')")
		p.Capture(t, "proxy")
		pressButton(t, p, "#dismiss")
	}
}
