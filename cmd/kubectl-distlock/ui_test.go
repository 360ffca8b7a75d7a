//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/go-rod/rod/lib/input"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/browser"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// openUI starts kubectl distlock ui, and opens its page. Its tests are not parallel, because a browser would make
// others miss their leases.
func openUI(t *testing.T, ns string, flags ...string) (*browser.Page, *runningPlugin) {
	t.Helper()
	b := browser.Start(t)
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
	p.AwaitText(t, "has finished; it waited", `nowhere, which does not exist`)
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
	url := u.until(t, "http://127.0.0.1:")
	address, secret, _ := strings.Cut(url, "#secret=")
	b.Open(t, address).AwaitText(t, "open the complete URL")
	b.Open(t, address+"#secret=another").AwaitText(t, "open the complete URL")
	p := b.Open(t, url)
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
	p.Until(t, "!document.body.innerText.includes('Last updated at')")
}

// brokenWords is a script that lists the words in the table of locks that span two lines.
const brokenWords = `(() => {
  const broken = [], texts = document.createTreeWalker(document.querySelector('.locks'), NodeFilter.SHOW_TEXT);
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
	if broken := p.Eval(t, brokenWords); broken != "" {
		t.Errorf("broken across lines: %s", broken)
	}
}
