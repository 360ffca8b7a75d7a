//go:build linux

package integration

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/testing/browser"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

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

// The page is Live only while something confirms its data. The tests of packages ui and backend have the time limits.
func TestUI_Freshness_Slow(t *testing.T) {
	cases := map[string]func(*testing.T, *browser.Browser){
		"the process is frozen": func(t *testing.T, b *browser.Browser) {
			p, u := openUIIn(t, b, newLedgerNamespace(t))
			p.AwaitText(t, "ledger", "Live")
			fixture.Must(t, u.Process.Signal(syscall.SIGSTOP))
			awaitStale(t, p, "kubectl distlock ui is not responding")
			p.Capture(t, "frozen")
			fixture.Must(t, u.Process.Signal(syscall.SIGCONT))
			p.AwaitText(t, "Live")
		},
		"only the details are slow": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			first := claimOn(t, ns, "first", "ledger")
			var stalls atomic.Bool
			p, _ := openUIIn(t, b, ns, "--kubeconfig", newEventStaller(t, &stalls))
			openLink(t, p, "ledger")
			p.AwaitText(t, "Revoke the hold of LockClaim/first", "Live")
			stalls.Store(true)
			fixture.Must(t, admin.Delete(t.Context(), first))
			claimOn(t, ns, "second", "ledger")
			awaitStale(t, p, "The details of this lock are slow to load")
			p.Capture(t, "slow-details")
			stalls.Store(false)
			p.AwaitText(t, "Revoke the hold of LockClaim/second", "Live")
		},
		"only the events fail": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			first := claimOn(t, ns, "first", "ledger")
			var fails atomic.Bool
			p, _ := openUIIn(t, b, ns, "--kubeconfig", newEventBreaker(t, &fails))
			openLink(t, p, "ledger")
			p.AwaitText(t, "Revoke the hold of LockClaim/first", "Live")
			fails.Store(true)
			fixture.Must(t, admin.Delete(t.Context(), first))
			claimOn(t, ns, "second", "ledger")
			p.AwaitText(t, "Revoke the hold of LockClaim/second", "Events are missing", "Live")
			expectNoText(t, p, "Revoke the hold of LockClaim/first")
			p.Capture(t, "no-events")
		},
		"the tab returns from the background": func(t *testing.T, b *browser.Browser) {
			const setHidden = `Object.defineProperty(document, "hidden", { value: %t, configurable: true });
				document.dispatchEvent(new Event("visibilitychange"));
				window.changed = Date.now()`
			ns := newLedgerNamespace(t)
			first := claimOn(t, ns, "first", "ledger")
			var stalls atomic.Bool
			p, _ := openUIIn(t, b, ns, "--kubeconfig", newEventStaller(t, &stalls))
			openLink(t, p, "ledger")
			p.AwaitText(t, "Revoke the hold of LockClaim/first", "Live")
			p.Eval(t, fmt.Sprintf(setHidden, true))
			p.AwaitText(t, "Not up to date")
			fixture.Must(t, admin.Delete(t.Context(), first))
			claimOn(t, ns, "second", "ledger")
			p.Until(t, "Date.now() - window.changed > 15000") // the details are now too old
			stalls.Store(true)                                // so that the list is back before the details
			p.Eval(t, fmt.Sprintf(setHidden, false))
			p.Until(t, "document.querySelector('.locks').textContent.includes('second')")
			expectNoText(t, p, "Live")
			stalls.Store(false)
			p.AwaitText(t, "Revoke the hold of LockClaim/second", "Live")
		},
		"the cluster is idle, without bookmarks": func(t *testing.T, b *browser.Browser) {
			ns := newLedgerNamespace(t)
			kubeconfig, requests := newBookmarkDropper(t)
			p, _ := openUIIn(t, b, ns, "--kubeconfig", kubeconfig)
			p.AwaitText(t, "ledger", "Live")
			fixture.Until(t, "it has polled repeatedly", func() bool { return len(requests.with("/distlocks?", "watch=true")) > 4 })
			p.AwaitText(t, "Live")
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
			awaitStale(t, p, "API server")
			tunnel.expectNoBusyLoop(t, broken, 7) // each of five kinds is requested once a second
			p.Capture(t, "tunnel-"+fault)
			tunnel.reconnect()
			// One script both checks and keeps the text, because a list that has hung can be too old again before its first watch ends.
			p.Until(t, `(window.shown = document.body.innerText).includes("Live") && window.shown.includes("LockClaim/second")`)
			if shown := fmt.Sprint(p.Eval(t, "window.shown")); strings.Contains(shown, "LockClaim/first") || strings.Contains(shown, "Last updated") {
				t.Errorf("after the outage, the page showed:\n%s", shown)
			}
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
				r, took := listDuringRelease(t, claim, viewer)
				if took >= diagnosis.ReleaseTime {
					t.Logf("starting again, because a release that takes %s may be reported", took)
					lockIn(t, ns, fmt.Sprint("marker-", i))
					p.AwaitText(t, fmt.Sprint("marker-", i)) // so the page has seen the release
					p.Until(t, "!document.body.innerText.includes('claim is gone')")
					expectNeverShown = recordSightings(t, p, "claim is gone")
					began = time.Now()
				} else if strings.Contains(r.out+r.err, "claim is gone") {
					t.Fatalf("list prints:\n%s%s", r.out, r.err)
				}
			}
			expectNeverShown()
		},
	})
}

// listDuringRelease deletes the claim that holds ledger, and runs list at once. It also returns how long the release took at most.
func listDuringRelease(t *testing.T, claim *v1alpha1.LockClaim, user string) (result, time.Duration) {
	t.Helper()
	began := time.Now()
	fixture.Must(t, admin.Delete(t.Context(), claim))
	listed := make(chan result, 1)
	go func() { listed <- distlockUntil(t.Context(), claim.Namespace, "list", "--as", user) }()
	untilLock(t, claim.Namespace, "ledger", "free", isFree)
	took := time.Since(began)
	return (<-listed).expectSuccess(t), took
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

// awaitStale waits until the page warns that its data is old, with its age and a cause.
func awaitStale(t *testing.T, p *browser.Page, cause string) {
	t.Helper()
	p.AwaitText(t, "Not up to date", "Last updated ")
	p.Until(t, fmt.Sprintf("document.querySelector('#stale').innerText.includes(%q)", cause))
	expectNoText(t, p, "Failed to fetch", "aborted", "EOF", "deadline exceeded", "/apis/")
}

// newEventBreaker starts a proxy that forwards requests as the administrator, but rejects those for events while fails is true. It
// returns the path of its kubeconfig.
func newEventBreaker(t *testing.T, fails *atomic.Bool) string {
	t.Helper()
	forward := newForwarder(t)
	p := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/events") && fails.Load() {
			http.Error(w, "etcd is down", http.StatusServiceUnavailable)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(p.Close)
	return kubeconfigOfProxy(t, p.URL, &clientcmdapi.AuthInfo{Token: "any"})
}
