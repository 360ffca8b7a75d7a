//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-rod/rod/lib/input"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/loopback"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/browser"
	"github.com/distlock-dev/distlock/internal/ui"
)

// openUI starts kubectl distlock ui, and opens its page. The tests that do so are not parallel: beside
// a browser, the others would miss their leases.
func openUI(t *testing.T, ns string, flags ...string) (*browser.Page, *running) {
	t.Helper()
	b := browser.Start(t)
	u := start(t, process(t, ns, append([]string{"ui", "--no-browser"}, flags...)...))
	return b.Open(t, u.until(t, "http://127.0.0.1:")), u
}

// tabTo presses Tab until the focus is on something with this text or label, as somebody without a
// mouse does.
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
	t.Fatalf("the focus never came to %q, but to %q", text, seen)
}

func TestWithTheKeyboardAloneAUserSeesWhyAJobDoesNotStartAndRevokes_Slow(t *testing.T) {
	ns := ledger(t)
	p, u := openUI(t, ns)
	p.Shows(t, "ledger", "Live")
	jobOn(t, ns, "first", "ledger", forever, 1)
	untilRuns(t, ns, "first")
	jobOn(t, ns, "second", "ledger", forever, 1)
	p.Shows(t, "Job/first") // without loading it again
	tabTo(t, p, "Find a lock")
	p.Type(t, "second")
	p.Shows(t, "Job/second", "waits at place 1 of 1; the lock is held by Job/first")
	tabTo(t, p, "Job/second")
	p.Press(t, input.Enter)
	p.Shows(t, "Has held it for", "its pods: first-")
	tabTo(t, p, "Revoke the hold of Job/first")
	p.Press(t, input.Enter)
	p.Shows(t, "Revoke the hold of Job/first on ledger?", "waits again at the end of the queue")
	if focused := p.Eval(t, "document.activeElement.innerText"); focused != "Let it work" {
		t.Errorf("at first, the focus is on %q", focused)
	}
	tabTo(t, p, "Revoke")
	p.Press(t, input.Enter)
	p.Shows(t, "Revoked the hold of Job/first", "While it waited, the lock was held by Job/first")
	untilRuns(t, ns, "second")
	tabTo(t, p, "Close")
	p.Press(t, input.Enter)
	p.Until(t, "document.activeElement.innerText === 'Job/second'") // where it was before
	must(t, u.Process.Signal(syscall.SIGINT))
	u.exits(t, 0)
	p.Shows(t, "Not up to date", "kubectl distlock ui does not answer")
}

func TestThePageSaysHowLongAJobThatHasEndedHadWaited_Slow(t *testing.T) {
	ns := ledger(t)
	p, _ := openUI(t, ns)
	waitedFor := filepath.Join(t.TempDir(), "waited-for")
	jobOn(t, ns, "first", "ledger", "until [ -e "+waitedFor+" ]; do sleep 0.1; done; sleep 2", 1)
	untilRuns(t, ns, "first")
	jobOn(t, ns, "second", "ledger", "true", 1)
	untilLock(t, ns, "ledger", "waited for", waiting(1))
	must(t, os.WriteFile(waitedFor, nil, 0o600))
	jobOn(t, ns, "third", "nowhere", "true", 1)
	untilJob(t, ns, "second", "complete", jobHasEnded)
	p.Eval(t, "location.hash = 'search=job/'")
	p.Shows(t, "has ended; before it started, it had waited for", `waits, because there is no DistLock "nowhere"`)
	p.Eval(t, "[...document.querySelectorAll('.requests a')].find((a) => a.innerText === 'Job/second').click()")
	p.Shows(t, "Job/second waited for", "While it waited, the lock was held by Job/first for")
	p.Until(t, "document.querySelector('.picture img').naturalWidth > 0")
	picture(t, p, "answer")
}

// Whoever has the page's address without the secret gets nothing.
func TestThePageKeepsItsSecret_Slow(t *testing.T) {
	ns := ledger(t)
	b := browser.Start(t)
	u := start(t, process(t, ns, "ui", "--no-browser"))
	url := u.until(t, "http://127.0.0.1:")
	address, secret, _ := strings.Cut(url, "#secret=")
	b.Open(t, address).Shows(t, "open the whole URL")
	b.Open(t, address+"#secret=another").Shows(t, "open the whole URL")
	p := b.Open(t, url)
	p.Shows(t, "ledger", "Live")
	if now := fmt.Sprint(p.Eval(t, "location.href + document.cookie + document.documentElement.outerHTML")); strings.Contains(now, secret) {
		t.Errorf("the page still shows the secret: %s", now)
	}
	p.Eval(t, "location.reload()")
	p.Shows(t, "ledger", "Live")
}

// Other users see the arguments of a command, so the secret is in a file that they can't read.
func TestTheBrowserIsOpenedWithoutTheSecretInItsArguments(t *testing.T) {
	folder := t.TempDir()
	opened := filepath.Join(folder, "opened")
	script := fmt.Sprintf("#!/bin/sh\n{ echo \"arguments: $*\"; stat -c 'mode: %%a' \"$1\"; cat \"$1\"; } >%[1]s.new && mv %[1]s.new %[1]s\n", opened)
	must(t, os.WriteFile(filepath.Join(folder, "xdg-open"), []byte(script), 0o700))
	cmd := process(t, testEnv.Namespace(t), "ui")
	cmd.Env = append(cmd.Env, "DISPLAY=:0", "SSH_CONNECTION=", "PATH="+folder+":"+os.Getenv("PATH"))
	u := start(t, cmd)
	_, secret, _ := strings.Cut(u.until(t, "http://127.0.0.1:"), "#secret=")
	var said string
	must(t, wait.PollUntilContextTimeout(t.Context(), 20*time.Millisecond, patience, true, func(context.Context) (bool, error) {
		text, err := os.ReadFile(opened)
		said = string(text)
		return err == nil, nil
	}))
	arguments, page, _ := strings.Cut(said, "\n")
	if strings.Contains(arguments, secret) || !strings.Contains(page, "mode: 600") || !strings.Contains(page, "#secret="+secret) {
		t.Errorf("the browser got:\n%s", said)
	}
	must(t, u.Process.Signal(syscall.SIGTERM))
	u.exits(t, 0)
	if _, err := os.Stat(strings.TrimPrefix(arguments, "arguments: ")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file is still there: %v", err)
	}
}

func TestWhoMayNotRevokeSeesWhy_Slow(t *testing.T) {
	ns := ledger(t)
	viewer := "viewer-of-" + ns
	must(t, admin.Create(t.Context(), &rbacv1.Role{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "viewer"},
		Rules:      []rbacv1.PolicyRule{{APIGroups: []string{"distlock.dev"}, Resources: []string{"distlocks"}, Verbs: []string{"get", "list", "watch"}}},
	}))
	must(t, admin.Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "viewer"},
		Subjects:   []rbacv1.Subject{{Kind: "User", Name: viewer}}, RoleRef: rbacv1.RoleRef{Kind: "Role", Name: "viewer"},
	}))
	jobOn(t, ns, "first", "ledger", forever, 1)
	untilRuns(t, ns, "first")
	p, _ := openUI(t, ns, "--as", viewer)
	p.Shows(t, "Jobs are missing here", "LockClaims are missing here", "Job/first")
	p.Eval(t, "document.querySelector('.locks a').click()")
	p.Shows(t, "You may not revoke a hold here: that needs the verb update on distlocks/status", "Events cannot be read")
	if p.Eval(t, "document.querySelectorAll('#details button').length") != 0.0 {
		t.Error("there is a button")
	}
}

func TestThePageDoesNotSayThatNothingWasRevokedIfItHasNoAnswer_Slow(t *testing.T) {
	ns := ledger(t)
	claimOn(t, ns, "patient", "ledger")
	p, _ := openUI(t, ns)
	p.Shows(t, "LockClaim/patient")
	p.Eval(t, "document.querySelector('.locks a').click()")
	p.Shows(t, "Revoke the hold of LockClaim/patient")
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
	p.Shows(t, "may have been revoked", "Revoked: it has been asked to stop.")
	picture(t, p, "answer-lost")
}

func TestNamesStayText_Slow(t *testing.T) {
	const odd = `<script>document.title="odd"</script><img src=x onerror="document.title='odd'">'"&amp;` + "\u202e"
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "ledger")
	claim := claimOn(t, ns, "patient", "ledger", func(c *v1alpha1.LockClaim) { c.Spec.Client = odd[:40] })
	l := untilLock(t, ns, "ledger", "held", heldBy(claim.Name))
	must(t, admin.Create(t.Context(), &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, GenerateName: "odd-"}, Reason: "Odd" + odd[:8], Message: odd, Type: corev1.EventTypeWarning,
		InvolvedObject: corev1.ObjectReference{Kind: "DistLock", Namespace: ns, Name: l.Name, UID: l.UID},
		Source:         corev1.EventSource{Component: v1alpha1.ControllerServiceAccount}, LastTimestamp: metav1.Now(),
	}))
	p, _ := openUI(t, ns)
	p.Shows(t, "LockClaim/patient")
	p.Eval(t, "document.querySelector('.locks a').click()")
	p.Shows(t, strings.TrimSuffix(odd, "\u202e")+"\ufffd")
	if title := p.Eval(t, "document.title"); title != "ledger - DistLock" {
		t.Errorf("a name was run: the title is %q", title)
	}
	if n := p.Eval(t, "document.querySelectorAll('[onerror], script:not([src=\"page.js\"])').length"); n != 0.0 {
		t.Errorf("%v elements are made of names", n)
	}
}

func TestThePageSaysThatItIsOldUntilTheAPIServerIsBack_Slow(t *testing.T) {
	ns := ledger(t)
	way := newProxy(t, testEnv.Config().Host)
	way.close()
	p, _ := openUI(t, ns, "--server", way.url)
	p.Shows(t, "The locks cannot be read", "connection refused", "Not up to date")
	way = newProxyAt(t, testEnv.Config().Host, strings.TrimPrefix(way.url, "https://"))
	p.Shows(t, "ledger", "Live")
	way.close()
	p.Shows(t, "Not up to date", "What you see is from", "connection refused", "ledger")
	lockIn(t, ns, "backup")
	newProxyAt(t, testEnv.Config().Host, strings.TrimPrefix(way.url, "https://"))
	p.Shows(t, "Live", "backup")
	p.Until(t, "!document.body.innerText.includes('What you see is from')")
}

// storedLocks are as a watch shows them. A third is held, and some Jobs wait for each tenth.
func storedLocks(n int) (locks, jobs []any) {
	for i := range n {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: fmt.Sprintf("lock-%04d", i), UID: types.UID(fmt.Sprint(i))}}
		for k := range (i + 1) % 10 / 9 * (2 + i%7) {
			j := &batchv1.Job{Spec: batchv1.JobSpec{Suspend: ptr.To(true)}, ObjectMeta: metav1.ObjectMeta{
				Namespace: "billing", Name: fmt.Sprintf("export-%d-%d", i, k), UID: types.UID(fmt.Sprint(i, k)),
				Annotations: map[string]string{v1alpha1.LockAnnotation: l.Name}, CreationTimestamp: metav1.NewTime(time.Now().Add(-time.Duration(i+k) * time.Minute)),
			}}
			l.Status.Waiting++
			jobs = append(jobs, j)
		}
		if l.Status.FencingToken = int64(4000 + i*31); i%3 == 0 {
			l.Status.Holders = []v1alpha1.Hold{{
				Owner: fmt.Sprintf("job/nightly-%d/x", i), Ref: protocol.JobRef(fmt.Sprintf("nightly-%d", i), "x"), Mode: v1alpha1.Exclusive,
				Permits: 1, FencingToken: l.Status.FencingToken, AcquireTime: metav1.NewMicroTime(time.Now().Add(-time.Duration(i*i) * time.Second)),
			}}
		}
		locks = append(locks, l)
	}
	return locks, jobs
}

// openBoard opens the page of a source that is not a cluster.
func openBoard(t *testing.T, in *browser.Browser, of ui.Source) *browser.Page {
	t.Helper()
	listener, err := loopback.Listen(t.Context(), 0)
	must(t, err)
	go func() { _ = (&ui.Server{Source: of, Secret: "test"}).Serve(t.Context(), listener) }()
	return in.Open(t, "http://"+listener.Addr().String()+"/#secret=test")
}

func TestThePageSaysWhereItHasSearchedAndThatNoControllerRuns_Slow(t *testing.T) {
	b := storedBoard()
	waits := gated("billing", "nightly-1")
	waits.UID, waits.Spec.Suspend, waits.CreationTimestamp = "x", new(true), metav1.NewTime(time.Now().Add(-time.Hour))
	must(t, errors.Join(b.jobs.Replace([]any{waits}, ""), b.locks.Replace([]any{&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}}}, "")))
	chromium := browser.Start(t)
	p := openBoard(t, chromium, b)
	p.Shows(t, "DistLock's controller does not seem to run, so no Job gets its lock", "kubectl -n distlock-system get pods")
	p.Eval(t, "document.querySelector('#search').focus()")
	p.Type(t, "nightly")
	p.Shows(t, "Found 1 Job, claim or program, and 0 locks in namespace billing.", "waits at place 1 of 1; the lock is free again; DistLock's controller does not seem to run")
	picture(t, p, "no-controller")
	p.Type(t, "-elsewhere")
	p.Shows(t, "Nothing in namespace billing has this in its name", "kubectl distlock ui -A", "A deleted Job is in the timeline of its lock")
	picture(t, p, "nothing-found")
	all := storedBoard()
	all.watchedNamespace = ""
	must(t, all.locks.Replace(nil, ""))
	p = openBoard(t, chromium, all)
	p.Shows(t, "There are no locks in any namespace")
	p.Until(t, "!document.body.innerText.includes('ui -A')")
}

// The locks come from no API server: it would need minutes for so many.
func TestThePageIsQuickWithFiveThousandLocksThatChange_Slow(t *testing.T) {
	b := storedBoard()
	p := openBoard(t, browser.Start(t), b)
	p.Shows(t, "Reading the locks")
	for _, n := range []int{0, 10, 5000} {
		locks, jobs := storedLocks(n)
		must(t, errors.Join(b.jobs.Replace(jobs, ""), b.locks.Replace(locks, "")))
		p.Until(t, fmt.Sprintf("document.querySelector('#all').textContent.replace(',', '') === '%d'", n))
		picture(t, p, fmt.Sprint(n))
	}
	go func() { // a thousand holders renew their leases each second
		locks, _ := storedLocks(5000)
		_ = wait.PollUntilContextCancel(t.Context(), time.Millisecond, true, func(context.Context) (bool, error) {
			return false, b.locks.Update(locks[rand.IntN(len(locks))])
		})
	}()
	p.Shows(t, "1 to 100 of 5,000")
	p.Eval(t, "[...document.querySelectorAll('nav a')].find((a) => a.innerText === 'Next').click()")
	p.Shows(t, "101 to 200 of 5,000", "lock-0100")
	begun := time.Now()
	p.Eval(t, "document.querySelector('#search').focus()")
	p.Type(t, "export-4998-1")
	p.Shows(t, "Job/export-4998-1", "waits at place", "and 0 locks in namespace billing.")
	t.Logf("a search took %s", time.Since(begun))
	picture(t, p, "search")
}

// picture writes pictures of a page, to be looked at, if DISTLOCK_TEST_PICTURES names a folder.
func picture(t *testing.T, p *browser.Page, name string) {
	t.Helper()
	folder := os.Getenv("DISTLOCK_TEST_PICTURES")
	for _, scheme := range []string{"light", "dark"} {
		if folder != "" {
			p.Screenshot(t, filepath.Join(folder, name+"-"+scheme+".png"), scheme)
		}
	}
}
