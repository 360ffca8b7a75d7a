//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-rod/rod/lib/input"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/testing/browser"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// openUI starts kubectl distlock ui, and opens its page. Its tests are not parallel, because a browser would make
// others miss their leases.
func openUI(t *testing.T, ns string, flags ...string) (*browser.Page, *runningPlugin) {
	t.Helper()
	return openUIIn(t, browser.Start(t), ns, flags...)
}

func openUIIn(t *testing.T, b *browser.Browser, ns string, flags ...string) (*browser.Page, *runningPlugin) {
	t.Helper()
	u := start(t, process(t, ns, append([]string{"ui", "--no-browser"}, flags...)...))
	return b.Open(t, u.until(t, "http://127.0.0.1:")), u
}

// tabTo presses Tab until the focused element has the given text or label.
func tabTo(t *testing.T, p *browser.Page, text string) {
	t.Helper()
	var seen []string
	for range 30 {
		p.Press(t, input.Tab)
		focused := fmt.Sprint(p.Eval(t, "document.activeElement.labels?.[0]?.innerText ?? document.activeElement.innerText"))
		if strings.Contains(focused, text) {
			return
		}
		seen = append(seen, focused)
	}
	t.Fatalf("the focus never reached %q; it is on %q", text, seen)
}

// With only the keyboard, a user can see why a Job is waiting and revoke the holder.
func TestUI_KeyboardOnly_Slow(t *testing.T) {
	ns := newLedgerNamespace(t)
	p, u := openUI(t, ns)
	p.AwaitText(t, "ledger", "Live")
	jobOn(t, ns, "first", "ledger", ignoreSIGTERMScript, 1)
	untilRuns(t, ns, "first")
	jobOn(t, ns, "second", "ledger", ignoreSIGTERMScript, 1)
	p.AwaitText(t, "Job/first") // without loading it again
	tabTo(t, p, "Search locks")
	p.Type(t, "second")
	p.AwaitText(t, "Job/second", "is waiting at position 1 of 1; the lock is held by Job/first")
	tabTo(t, p, "Job/second")
	p.Press(t, input.Enter)
	p.AwaitText(t, "Held for", "; pods: first-")
	tabTo(t, p, "Revoke the hold of Job/first")
	p.Press(t, input.Enter)
	p.AwaitText(t, "Revoke the hold of Job/first on ledger?", "queues again")
	if focused := p.Eval(t, "document.activeElement.innerText"); focused != "Cancel" {
		t.Errorf("at first, the focus is on %q", focused)
	}
	tabTo(t, p, "Revoke")
	p.Press(t, input.Enter)
	p.AwaitText(t, "Revoked the hold of Job/first", "While it waited, the lock was held by Job/first")
	untilRuns(t, ns, "second")
	tabTo(t, p, "Close")
	p.Press(t, input.Enter)
	p.Until(t, "document.activeElement.innerText === 'Job/second'") // where it was before
	fixture.Must(t, u.Process.Signal(syscall.SIGINT))
	u.awaitExit(t, 0)
	p.AwaitText(t, "Not up to date", "kubectl distlock ui is not responding")
}

// The page leads with the person, and says once how a revoked reservation ends.
func TestUI_RevokeReservation_Slow(t *testing.T) {
	ns := newLedgerNamespace(t)
	as(t, "anna", ns, "acquire", "ledger", "--for", "2h", "--reason", "load test", "--link", ticketURL).expectSuccess(t)
	p, _ := openUI(t, ns)
	p.AwaitText(t, "anna, until ", ", load test")
	p.Eval(t, "document.querySelector('.locks a').click()")
	p.AwaitText(t, "anna (authenticated)", "hold ends on release, or in ")
	p.Capture(t, "reservation")
	for _, button := range []string{"Revoke the hold of anna", "Revoke"} {
		tabTo(t, p, button)
		p.Press(t, input.Enter)
	}
	p.AwaitText(t, "kubectl delete -n "+ns+" lockclaim ledger-", "was revoked and ends when")
	p.Until(t, "document.querySelector('.holders').innerText.split('ends').length === 2")
	p.Capture(t, "revoked")
}

// The page can fail a hung Job.
func TestUI_FailHungJob_Slow(t *testing.T) {
	ns := newLedgerNamespace(t)
	jobOn(t, ns, "hung", "ledger", ignoreSIGTERMScript, 1)
	untilRuns(t, ns, "hung")
	p, _ := openUI(t, ns)
	p.AwaitText(t, "Job/hung")
	p.Eval(t, "document.querySelector('.locks a').click()")
	p.AwaitText(t, "Held for", "; pods: hung-")
	for _, button := range []string{"Revoke the hold of Job/hung", "Revoke and fail the Job"} {
		tabTo(t, p, button)
		p.Press(t, input.Enter)
	}
	p.AwaitText(t, "Revoked the hold of Job/hung")
	untilJob(t, ns, "hung", "failed", jobHasEnded)
}

// The page says what became of a CronJob's runs.
func TestUI_RunsOfCronJob_Slow(t *testing.T) {
	ns := newLedgerNamespace(t)
	missRuns(t, ns)
	p, _ := openUI(t, ns)
	p.AwaitText(t, "Job/backup")
	p.Eval(t, "document.querySelector('.locks a').click()")
	p.AwaitText(t, "5 runs. 1 succeeded, 1 failed, 1 timed out at", "while Job/backup held the lock, and 2 were skipped from")
	p.Eval(t, "document.querySelector('.picture').scrollIntoView()")
	p.Capture(t, "runs")
}

// The page shows how long a finished Job had waited.
func TestUI_WaitTimeOfFinishedJob_Slow(t *testing.T) {
	ns := newLedgerNamespace(t)
	p, _ := openUI(t, ns)
	waitedFor := filepath.Join(t.TempDir(), "waited-for")
	jobOn(t, ns, "first", "ledger", "until [ -e "+waitedFor+" ]; do sleep 0.1; done; sleep 2", 1)
	untilRuns(t, ns, "first")
	jobOn(t, ns, "second", "ledger", "true", 1)
	untilLock(t, ns, "ledger", "waited for", waiting(1))
	fixture.Must(t, os.WriteFile(waitedFor, nil, 0o600))
	jobOn(t, ns, "third", "nowhere", "true", 1)
	untilJob(t, ns, "second", "complete", jobHasEnded)
	p.Eval(t, "location.hash = 'search=job/'")
	p.AwaitText(t, "has finished; it waited", "Waiting for DistLock nowhere", "it does not exist")
	p.Eval(t, "[...document.querySelectorAll('.requests a')].find((a) => a.innerText === 'Job/second').click()")
	p.AwaitText(t, "Job/second waited for", "While it waited, the lock was held by Job/first for")
	p.Until(t, "document.querySelector('.picture img').naturalWidth > 0")
	p.Capture(t, "answer")
}

// The page's address without the secret reveals nothing.
func TestUI_SecretNotLeaked_Slow(t *testing.T) {
	ns := newLedgerNamespace(t)
	b := browser.Start(t)
	u := start(t, process(t, ns, "ui", "--no-browser"))
	printed := u.until(t, "http://127.0.0.1:")
	address, secret, _ := strings.Cut(printed, "#secret=")
	b.Open(t, address).AwaitText(t, "open the complete URL")
	b.Open(t, address+"#secret=another").AwaitText(t, "open the complete URL")
	p := b.Open(t, printed)
	p.AwaitText(t, "ledger", "Live")
	if now := fmt.Sprint(p.Eval(t, "location.href + document.cookie + document.documentElement.outerHTML")); strings.Contains(now, secret) {
		t.Errorf("the page still shows the secret: %s", now)
	}
	p.Eval(t, "location.reload()")
	p.AwaitText(t, "ledger", "Live")
}

// The secret is passed to the browser in a private file, because other users can see command arguments.
func TestUI_SecretNotInBrowserArguments(t *testing.T) {
	dir := t.TempDir()
	opened := filepath.Join(dir, "opened")
	script := fmt.Sprintf("#!/bin/sh\n{ echo \"arguments: $*\"; stat -c 'mode: %%a' \"$1\"; cat \"$1\"; } >%[1]s.new && mv %[1]s.new %[1]s\n", opened)
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "xdg-open"), []byte(script), 0o700))
	cmd := process(t, testEnv.Namespace(t), "ui")
	cmd.Env = append(cmd.Env, "DISPLAY=:0", "SSH_CONNECTION=", "PATH="+dir+":"+os.Getenv("PATH"))
	u := start(t, cmd)
	_, secret, _ := strings.Cut(u.until(t, "http://127.0.0.1:"), "#secret=")
	var said string
	fixture.Must(t, fixture.Poll(t.Context(), func(context.Context) (bool, error) {
		text, err := os.ReadFile(opened)
		said = string(text)
		return err == nil, nil
	}))
	arguments, page, _ := strings.Cut(said, "\n")
	if strings.Contains(arguments, secret) || !strings.Contains(page, "mode: 600") || !strings.Contains(page, "#secret="+secret) {
		t.Errorf("the browser got:\n%s", said)
	}
	fixture.Must(t, u.Process.Signal(syscall.SIGTERM))
	u.awaitExit(t, 0)
	if _, err := os.Stat(strings.TrimPrefix(arguments, "arguments: ")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file is still there: %v", err)
	}
}

// A user without permission to revoke sees the reason.
func TestUI_RevokeForbidden_Slow(t *testing.T) {
	ns := newLedgerNamespace(t)
	viewer := "viewer-of-" + ns
	fixture.Must(t, admin.Create(t.Context(), &rbacv1.Role{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "viewer"},
		Rules:      []rbacv1.PolicyRule{{APIGroups: []string{"distlock.dev"}, Resources: []string{"distlocks"}, Verbs: []string{"get", "list", "watch"}}},
	}))
	fixture.Must(t, admin.Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "viewer"},
		Subjects:   []rbacv1.Subject{{Kind: "User", Name: viewer}}, RoleRef: rbacv1.RoleRef{Kind: "Role", Name: "viewer"},
	}))
	jobOn(t, ns, "first", "ledger", ignoreSIGTERMScript, 1)
	untilRuns(t, ns, "first")
	p, _ := openUI(t, ns, "--as", viewer)
	p.AwaitText(t, "Jobs are omitted", "LockClaims are omitted", "Job/first")
	p.Eval(t, "document.querySelector('.locks a').click()")
	p.AwaitText(t, "Revoking requires the permission update on distlocks/status", "Events are omitted")
	if p.Eval(t, "document.querySelectorAll('#details button').length") != 0.0 {
		t.Error("there is a button")
	}
}

// Without a response, the page does not claim that nothing was revoked.
func TestUI_RevokeWithoutResponse_Slow(t *testing.T) {
	ns := newLedgerNamespace(t)
	claimOn(t, ns, "patient", "ledger")
	p, _ := openUI(t, ns)
	p.AwaitText(t, "LockClaim/patient")
	p.Eval(t, "document.querySelector('.locks a').click()")
	p.AwaitText(t, "Revoke the hold of LockClaim/patient")
	p.Eval(t, `{
		const real = window.fetch;
		window.fetch = async (path, options) => {
			const answer = await real(path, options);
			if (path === "revoke") throw new TypeError("Failed to fetch");
			return answer;
		};
		document.querySelector("button[data-owner]").click();
		document.querySelector("#revoke").click();
	}`)
	p.AwaitText(t, "may have been revoked", "LockClaim/patient (revoked)")
	p.Capture(t, "answer-lost")
}

// The page renders names as text.
func TestUI_EscapesNames_Slow(t *testing.T) {
	const odd = `<script>document.title="odd"</script><img src=x onerror="document.title='odd'">'"&amp;` + typedText + "\u202e"
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "ledger")
	claim := claimOn(t, ns, "patient", "ledger", func(c *v1alpha1.LockClaim) { c.Spec.Client = odd[:40] })
	l := untilLock(t, ns, "ledger", "held", heldBy(claim.Name))
	fixture.Must(t, admin.Create(t.Context(), &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, GenerateName: "odd-"}, Reason: "Odd" + odd[:8], Message: odd, Type: corev1.EventTypeWarning,
		InvolvedObject: corev1.ObjectReference{Kind: "DistLock", Namespace: ns, Name: l.Name, UID: l.UID},
		Source:         corev1.EventSource{Component: v1alpha1.ControllerServiceAccount}, LastTimestamp: metav1.Now(),
	}))
	p, _ := openUI(t, ns)
	p.AwaitText(t, "LockClaim/patient")
	p.Eval(t, "document.querySelector('.locks a').click()")
	p.AwaitText(t, strings.TrimSuffix(odd, "\u202e")+"\ufffd")
	if title := p.Eval(t, "document.title"); title != "ledger - DistLock" {
		t.Errorf("a name was run: the title is %q", title)
	}
	if n := p.Eval(t, "document.querySelectorAll('[onerror], script:not([src=\"page.js\"])').length"); n != 0.0 {
		t.Errorf("names created %v elements", n)
	}
}

// The page is marked as stale until the API server returns.
func TestUI_StaleDuringOutage_Slow(t *testing.T) {
	ns := newLedgerNamespace(t)
	way := newProxy(t, testEnv.Config().Host)
	way.close()
	p, _ := openUI(t, ns, "--server", way.url)
	p.AwaitText(t, "The locks cannot be read", "connection refused", "Not up to date")
	way = newProxyAt(t, testEnv.Config().Host, strings.TrimPrefix(way.url, "https://"))
	p.AwaitText(t, "ledger", "Live")
	way.close()
	p.AwaitText(t, "Not up to date", "Last updated ", "connection refused", "ledger")
	lockIn(t, ns, "backup")
	newProxyAt(t, testEnv.Config().Host, strings.TrimPrefix(way.url, "https://"))
	p.AwaitText(t, "Live", "backup")
	p.Until(t, "!document.body.innerText.includes('Last updated')")
}

// brokenWords is the format of a script that lists the words that span two lines. Its argument selects an element.
const brokenWords = `(() => {
  const broken = [], texts = document.createTreeWalker(document.querySelector(%q), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    for (const word of texts.currentNode.data.matchAll(/\w+/g)) {
      const range = new Range();
      range.setStart(texts.currentNode, word.index);
      range.setEnd(texts.currentNode, word.index + word[0].length);
      if (range.getClientRects().length > 1) broken.push(word[0]);
    }
  }
  return broken.join();
})()`

// On a laptop's screen with a lock open, no name breaks within a word.
func TestUI_NamesStayWhole_Slow(t *testing.T) {
	ns := newLedgerNamespace(t)
	lockIn(t, ns, "reconciliations", withCapacity(4))
	lockIn(t, ns, "preview-environments")
	claimOn(t, ns, "maintenance-29972640", "reconciliations")
	as(t, "anna.lindqvist@example.com", ns, "acquire", "preview-environments", "--for", "2h", "--reason", "load test").expectSuccess(t)
	p, _ := openUI(t, ns)
	p.Resize(t, 1366)
	p.AwaitText(t, "maintenance", "load test")
	p.Eval(t, "document.querySelector('.locks .held a').click()")
	p.AwaitText(t, "Held for")
	p.Capture(t, "laptop")
	if broken := p.Eval(t, fmt.Sprintf(brokenWords, ".locks")); broken != "" {
		t.Errorf("broken across lines: %s", broken)
	}
}

// uiCases runs its subtests in parallel, in one browser.
func uiCases(t *testing.T, cases map[string]func(*testing.T, *browser.Browser)) {
	t.Helper()
	b := browser.Start(t)
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, b)
		})
	}
}

func expectNoText(t *testing.T, p *browser.Page, texts ...string) {
	t.Helper()
	shown := fmt.Sprint(p.Eval(t, "document.body.innerText"))
	for _, text := range texts {
		if strings.Contains(shown, text) {
			t.Errorf("the page shows %q:\n%s", text, shown)
		}
	}
}

// recordSightings makes expectNeverShown fail if the page shows a text at any later time.
func recordSightings(t *testing.T, p *browser.Page, text string) (expectNeverShown func()) {
	t.Helper()
	p.Eval(t, fmt.Sprintf(`window.sighting = "";
		new MutationObserver(() => { if (document.body.innerText.includes(%q)) window.sighting ||= document.body.innerText })
			.observe(document.body, { subtree: true, childList: true, characterData: true })`, text))
	return func() {
		t.Helper()
		if shown := p.Eval(t, "window.sighting"); shown != "" {
			t.Errorf("the page has shown %q:\n%s", text, shown)
		}
	}
}

// searchFor enters a search, and waits for its result.
func searchFor(t *testing.T, p *browser.Page, search string, want ...string) {
	t.Helper()
	p.AwaitText(t, "Live") // it has taken the secret from the address
	p.Eval(t, fmt.Sprintf("location.hash = new URLSearchParams({ search: %q })", search))
	p.AwaitText(t, want...)
}

// openLink follows the first link that begins with a text.
func openLink(t *testing.T, p *browser.Page, text string) {
	t.Helper()
	link := fmt.Sprintf("[...document.querySelectorAll('main a')].find((a) => a.innerText.startsWith(%q))", text)
	p.Until(t, link)
	p.Eval(t, link+".click()")
}

// expectStale waits for the warning about an outage that began at a time. Its age must cover the whole outage.
func expectStale(t *testing.T, p *browser.Page, began time.Time) {
	t.Helper()
	p.AwaitText(t, "Not up to date", "Last updated ")
	if took := time.Since(began); took > outageNoticeLimit {
		t.Errorf("the page was Live for %s", took)
	}
	updated := p.Eval(t, "Date.parse(document.querySelector('[role=alert] time').dateTime)").(float64)
	if after := time.UnixMilli(int64(updated)).Sub(began); after > time.Second {
		t.Errorf("the page claims an update %s after the outage began", after)
	}
	expectNoText(t, p, "Failed to fetch", "aborted", "EOF", "deadline exceeded", "/apis/")
}

// The page is Live only while something confirms its data.
func TestUI_Freshness_Slow(t *testing.T) {
	cases := map[string]func(*testing.T, *browser.Browser){
		"the process is frozen": func(t *testing.T, b *browser.Browser) {
			p, u := openUIIn(t, b, newLedgerNamespace(t))
			p.AwaitText(t, "ledger", "Live")
			fixture.Must(t, u.Process.Signal(syscall.SIGSTOP))
			expectStale(t, p, time.Now())
			p.AwaitText(t, "kubectl distlock ui is not responding")
			p.Capture(t, "frozen")
			fixture.Must(t, u.Process.Signal(syscall.SIGCONT))
			p.AwaitText(t, "Live")
		},
		"the cluster is idle, without bookmarks": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			kubeconfig, requests := newBookmarkDropper(t)
			p, _ := openUIIn(t, b, ns, "--kubeconfig", kubeconfig)
			p.AwaitText(t, "ledger", "Live")
			expectNeverShown := recordSightings(t, p, "Not up to date")
			fixture.Until(t, "the first data would be too old", func() bool { return len(requests.with("/distlocks?", "watch=true")) > 4 })
			expectNeverShown()
			if lists := requests.with("/distlocks?", "limit="); len(lists) != 1 {
				t.Errorf("it listed the locks %d times", len(lists))
			}
			lockIn(t, ns, "backup")
			p.AwaitText(t, "backup")
		},
	}
	for fault, breakTunnel := range tunnelFaults {
		cases["the tunnel "+fault] = func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			lockIn(t, ns, "backup")
			first := claimOn(t, ns, "first", "ledger")
			tunnel := newProxy(t, testEnv.Config().Host)
			p, _ := openUIIn(t, b, ns, "--server", tunnel.url)
			p.AwaitText(t, "LockClaim/first", "Live")
			breakTunnel(tunnel)
			broken := time.Now()
			fixture.Must(t, admin.Delete(t.Context(), first))
			claimOn(t, ns, "second", "backup")
			expectStale(t, p, broken)
			if n := tunnel.connections(); n > 100 { // each of five kinds is requested once a second
				t.Errorf("it opened %d connections in %s", n, time.Since(broken))
			}
			p.Capture(t, "tunnel-"+fault)
			tunnel.reconnect()
			p.AwaitText(t, "Live", "LockClaim/second")
			expectNoText(t, p, "LockClaim/first", "Last updated")
		}
	}
	uiCases(t, cases)
}

// A viewer learns that a released lock is held only because the controller is down. Normal releases are never reported.
func TestUI_ClaimIsGone_Slow(t *testing.T) {
	const gone = "its claim is gone, and the controller has not responded"
	uiCases(t, map[string]func(*testing.T, *browser.Browser){
		"the controller is down": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			viewer := viewerOf(t, ns)
			as(t, "anna", ns, "acquire", "ledger", "--for", "2h", "--claim", "mine").expectSuccess(t)
			jobOn(t, ns, "next", "ledger", "true", 0)
			untilLock(t, ns, "ledger", "waited for", waiting(1))
			p, _ := openUIIn(t, b, ns, "--as", viewer)
			p.Resize(t, 1280) // the list stays beside the lock
			openLink(t, p, "ledger")
			p.AwaitText(t, "Held for")
			restart := stopController(t, ns)
			as(t, "anna", ns, "release", "lockclaim/mine").expectSuccess(t)
			distlock(t, ns, "list", "--as", viewer).expectExit(t, 0, "Stuck", "(claim is gone)", "anna still holds it, but "+gone)
			distlock(t, ns, "describe", "ledger", "--as", viewer).expectExit(t, 0, "anna still holds it, but "+gone)
			p.AwaitText(t, "Stuck", "(claim is gone)", "anna still holds it, but "+gone, "Its claim is gone")
			expectNoText(t, p, "when the claim is deleted", "kubectl delete")
			p.Capture(t, "claim-gone")
			restart()
			p.Until(t, "!document.body.innerText.includes('claim is gone')")
		},
		"quick releases, and a holder in a hidden namespace": func(t *testing.T, b *browser.Browser) {
			ns, other := newLedgerNamespace(t), testEnv.Namespace(t)
			viewer := viewerOf(t, ns)
			lockIn(t, ns, "shared", func(l *v1alpha1.DistLock) { l.Spec.AllowedNamespaces = []string{other} })
			claimOn(t, other, "guest", ns+"/shared")
			untilLock(t, ns, "shared", "held", heldBy("guest"))
			p, _ := openUIIn(t, b, ns, "--as", viewer)
			p.Resize(t, 1280)
			openLink(t, p, "shared")
			p.AwaitText(t, "Held for")
			expectNeverShown := recordSightings(t, p, "claim is gone")
			for began, i := time.Now(), 0; time.Since(began) < 12*time.Second; i++ { // long enough for a report
				claim := claimOn(t, ns, fmt.Sprint("quick-", i), "ledger")
				untilLock(t, ns, "ledger", "held", heldBy(claim.Name))
				fixture.Must(t, admin.Delete(t.Context(), claim))
				if r := distlock(t, ns, "list", "--as", viewer).expectSuccess(t); strings.Contains(r.out+r.err, "claim is gone") {
					t.Fatalf("list prints:\n%s%s", r.out, r.err)
				}
			}
			expectNeverShown()
		},
	})
}

func withKeysEnabled(l *v1alpha1.DistLock) { l.Spec.PerKey = true }

// The page gives the answers of describe.
func TestUI_AnswersAsDescribe_Slow(t *testing.T) {
	uiCases(t, map[string]func(*testing.T, *browser.Browser){
		"CronJobs": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			claimOn(t, ns, "holder", "ledger")
			untilHeld(t, ns)
			cronJobOn(t, ns, "yearly", "ledger")
			jobOn(t, ns, "by-hand", "ledger", "true", 0, runOf(cronJobOn(t, ns, "invoices", "ledger")))
			poll := cronJobOn(t, ns, "poll", "ledger")
			skipped := jobOn(t, ns, runName(poll, 0), "ledger", "true", 0, scheduledBy(poll), func(j *batchv1.Job) {
				j.Annotations[v1alpha1.IfHeldAnnotation] = v1alpha1.SkipIfHeld
			})
			fixture.AwaitGone(t, admin, skipped)
			p, _ := openUIIn(t, b, ns)
			searchFor(t, p, "invoices", "Found 2 requests", "Run of CronJob/invoices", "is waiting at position 1 of 1")
			openLink(t, p, "CronJob/invoices")
			p.AwaitText(t, "Job/by-hand: Waiting for DistLock ledger", "Held By", "Runs", "Manual runs are not counted")
			p.Capture(t, "cronjob")
			searchFor(t, p, "cronjob/yearly", "Found 1 request", "Suspended, so no run is scheduled. No run is waiting or running")
			searchFor(t, p, "cj/poll", "CronJob/poll")
			openLink(t, p, "CronJob/poll")
			p.AwaitText(t, "1 was skipped", "while LockClaim/holder held the lock")
			p.Capture(t, "skipped")
		},
		"a lock in another namespace": func(t *testing.T, b *browser.Browser) {
			platform, billing := testEnv.Namespace(t), testEnv.Namespace(t)
			lockIn(t, platform, "database", func(l *v1alpha1.DistLock) { l.Spec.AllowedNamespaces = []string{billing} })
			claimOn(t, platform, "migration", "database")
			untilLock(t, platform, "database", "held", heldBy("migration"))
			jobOn(t, billing, "export", platform+"/database", "true", 0)
			untilLock(t, platform, "database", "waited for", waiting(1))
			tenant := "tenant-of-" + billing
			grant(t, tenant, billing, "view")
			p, _ := openUIIn(t, b, billing, "--as", tenant)
			searchFor(t, p, "export")
			openLink(t, p, "Job/"+billing+"/export")
			p.AwaitText(t, "you can't read it, so its holder and queue are unknown", "The lock cannot be read")
			expectNoText(t, p, "does not exist", "LockClaim/migration")
			p.Capture(t, "hidden-lock")
			grant(t, tenant, platform, "distlock-viewer-role")
			p.AwaitText(t, "1 of 1", "LockClaim/migration, acquired", "Held for")
			p.Capture(t, "other-namespace")
		},
		"a deleted key": func(t *testing.T, b *browser.Browser) {
			ns := testEnv.Namespace(t)
			lockIn(t, ns, "orders", withKeysEnabled)
			jobOn(t, ns, "refund", "orders.4711", "true", 0)
			untilJob(t, ns, "refund", "complete", jobHasEnded)
			key := untilLock(t, ns, "orders.4711", "free", isFree)
			fixture.Must(t, client.IgnoreNotFound(admin.Delete(t.Context(), key)))
			fixture.AwaitGone(t, admin, key)
			p, _ := openUIIn(t, b, ns)
			searchFor(t, p, "refund")
			openLink(t, p, "Job/refund")
			p.AwaitText(t, "It is a per-key lock", "Completed ")
			expectNoText(t, p, "create the lock", "kubectl distlock create")
			p.Capture(t, "idle-key")
			distlock(t, ns, "describe", "orders.4711").expectExit(t, cli.ExitNoLock, "It is a per-key lock")
		},
		"the search": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			as(t, "anna", ns, "acquire", "ledger", "--reason", "load test", "--claim", "mine").expectSuccess(t)
			uid := string(claimNamed(t, ns, "mine").UID)
			p, _ := openUIIn(t, b, ns)
			for _, visible := range []string{"Anna", "load test", "lockclaim/mine"} {
				searchFor(t, p, uid[:8], "No lock, holder")
				searchFor(t, p, visible, "Found 1 request", "holds the lock")
			}
			searchFor(t, p, "anna", "Found 1 request and 1 lock")
			p.Capture(t, "search-person")
		},
		"a parent, and a free lock of a multi-lock Job": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			lockIn(t, ns, "orders", withKeysEnabled)
			lockIn(t, ns, "tape")
			for claim, lock := range map[string]string{"first": "orders.1", "second": "orders.2", "backup": "tape"} {
				claimOn(t, ns, claim, lock)
				untilClaim(t, ns, claim, v1alpha1.ReasonGranted)
			}
			jobOn(t, ns, "both", "ledger,tape", "true", 0)
			p, _ := openUIIn(t, b, ns)
			p.AwaitText(t, "Live")
			p.Eval(t, "location.hash = 'lock=orders&namespace="+ns+"'")
			p.Until(t, `/orders.1\s+LockClaim.first\s+orders.2\s+LockClaim.second/.test(document.querySelector('.keys').innerText)`)
			expectNoText(t, p, "The lock is free")
			p.Capture(t, "parent")
			p.Eval(t, "location.hash = 'lock=ledger&namespace="+ns+"'")
			p.AwaitText(t, "DistLock tape is held by LockClaim/backup")
			p.Capture(t, "multi-lock")
			distlock(t, ns, "describe", "ledger").expectExit(t, 0, "DistLock tape is held by LockClaim/backup")
		},
		"a pending pause": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			claimOn(t, ns, "holder", "ledger")
			untilHeld(t, ns)
			jobOn(t, ns, "next", "ledger", "true", 0)
			distlock(t, ns, "pause", "ledger", "--reason", "upgrade").expectSuccess(t)
			untilLock(t, ns, "ledger", "with the pause and the Job", waiting(2))
			p, _ := openUIIn(t, b, ns)
			openLink(t, p, "ledger")
			p.AwaitText(t, "1 waiting, and a pending pause")
			p.Until(t, "document.querySelector('.locks td.number').textContent === '1'")
			p.Capture(t, "pause")
			distlock(t, ns, "describe", "ledger").expectExit(t, 0, "1 waiting, and a pending pause")
			if out := distlock(t, ns, "doctor").out; !strings.Contains(unwrap(out), "; 1 waiting") {
				t.Errorf("doctor prints:\n%s", out)
			}
			if out := distlock(t, ns, "list").out; !regexp.MustCompile(`<none> +1 +\d`).MatchString(out) { // the permits, the waiters and their wait
				t.Errorf("list prints:\n%s", out)
			}
		},
	})
}

// The page neither acts by accident nor locks its user out.
func TestUI_Accidents_Slow(t *testing.T) {
	const isOpen = "document.querySelector('dialog').open"
	uiCases(t, map[string]func(*testing.T, *browser.Browser){
		"a double click, and going back": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			jobOn(t, ns, "working", "ledger", "sleep 3600", 0)
			untilRuns(t, ns, "working")
			p, _ := openUIIn(t, b, ns)
			p.Resize(t, browser.PhoneWidth)
			openLink(t, p, "ledger")
			p.AwaitText(t, "Revoke the hold of Job/working")
			p.Click(t, "button[data-owner]", 1)
			p.Click(t, "#fail", 2)
			if p.Eval(t, isOpen) != true {
				t.Fatal("the second click has confirmed the revocation")
			}
			if broken := p.Eval(t, fmt.Sprintf(brokenWords, ".buttons")); broken != "" {
				t.Errorf("broken across lines: %s", broken)
			}
			p.Capture(t, "dialog")
			p.Eval(t, "history.back()")
			p.Until(t, "!"+isOpen)
			if h := untilHeld(t, ns).Status.Holders[0]; h.RevokeTime != nil {
				t.Fatal("the hold was revoked")
			}
			openLink(t, p, "ledger")
			p.AwaitText(t, "Revoke the hold of Job/working")
			p.Click(t, "button[data-owner]", 1)
			fixture.Until(t, "a separate click counts", func() bool {
				p.Click(t, "#fail", 1)
				return p.Eval(t, isOpen) == false
			})
			untilJob(t, ns, "working", "failed", jobHasEnded)
		},
		"a new tab, and a restart": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			u := start(t, process(t, ns, "ui", "--no-browser"))
			oldURL := u.until(t, "http://127.0.0.1:")
			p := b.Open(t, oldURL)
			p.AwaitText(t, "ledger", "Live")
			tab := b.Open(t, fmt.Sprint(p.Eval(t, "document.querySelector('.locks a').href")))
			tab.AwaitText(t, "The lock is free", "Live")

			fixture.Must(t, u.Process.Signal(syscall.SIGINT))
			u.awaitExit(t, 0)
			tab.AwaitText(t, "Not up to date", "This lock cannot be shown")
			expectNoText(t, tab, "Failed to fetch")
			tab.Capture(t, "exited")
			address, err := url.Parse(oldURL)
			fixture.Must(t, err)
			newURL := start(t, process(t, ns, "ui", "--no-browser", "--port", address.Port())).until(t, "http://127.0.0.1:")
			p.AwaitText(t, "open the complete URL")
			p.Navigate(t, newURL)
			p.AwaitText(t, "Live")
			tab.AwaitText(t, "Live", "The lock is free")
			b.Open(t, oldURL).AwaitText(t, "ledger", "Live") // and it does not replace the new secret
			_, secret, _ := strings.Cut(newURL, "#secret=")
			for _, page := range []*browser.Page{p, tab} {
				if now := fmt.Sprint(page.Eval(t, "location.href + document.cookie + document.documentElement.outerHTML")); strings.Contains(now, secret) {
					t.Errorf("the page shows the secret: %s", now)
				}
			}
		},
	})
}

// On a phone, the whole chart is in view, and its rows have the ends of their names.
func TestUI_ChartOnPhone_Slow(t *testing.T) {
	const lock, job = "customer-invoice-reconciliation-database-eu", "nightly-customer-invoice-reconciliation-eu-2998530"
	ns := testEnv.Namespace(t)
	lockIn(t, ns, lock)
	for i := range 5 {
		jobOn(t, ns, fmt.Sprint(job, i), lock, "sleep 3600", 0)
	}
	untilLock(t, ns, lock, "waited for", waiting(4))
	p, _ := openUI(t, ns)
	p.Resize(t, browser.PhoneWidth)
	openLink(t, p, lock)
	p.AwaitText(t, "4 waiting")
	const chart = "[...document.querySelectorAll('.picture img')].find((img) => img.checkVisibility())"
	p.Until(t, chart+".naturalWidth > 0")
	p.Eval(t, chart+".scrollIntoView()")
	p.Capture(t, "chart")
	if right := p.Eval(t, "Math.max(document.documentElement.scrollWidth, "+chart+".getBoundingClientRect().right)").(float64); right > browser.PhoneWidth {
		t.Errorf("the page is %v pixels wide", right)
	}
	if scale := p.Eval(t, chart+".width / "+chart+".naturalWidth").(float64); scale < 0.9 {
		t.Errorf("the chart's text has %.2f of its size", scale)
	}
	svg := distlock(t, ns, "timeline", lock, "-o", "svg").expectSuccess(t).out
	for i := range 5 {
		if end := fmt.Sprintf("-2998530%d</text>", i); !strings.Contains(svg, end) {
			t.Errorf("no label ends with %s:\n%s", end, svg)
		}
	}
}
