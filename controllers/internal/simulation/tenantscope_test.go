package simulation

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/controllers/internal/reconciler"
)

// enteringScope serves every namespace, but has not scanned one of them yet.
type enteringScope string

func (enteringScope) Contains(string) bool               { return true }
func (s enteringScope) IsEntering(namespace string) bool { return namespace == string(s) }

// Nothing is granted in or to a namespace whose Jobs are not all known, because one of them may be running.
func TestScope_NoGrantBeforeNamespaceIsServed(t *testing.T) {
	t.Parallel()
	for name, scope := range map[string]reconciler.Scope{
		"the lock's namespace is entering":   enteringScope(lockNamespace),
		"the waiter's namespace is entering": enteringScope(guestNamespace),
		"the waiter's namespace is outside":  fixedScope{lockNamespace},
	} {
		t.Run(name, func(t *testing.T) {
			withOneReplica(t, func(w *world) {
				w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
				w.local.reconfigure(func(o *reconciler.Options) { o.Scope = scope })
				w.staysWaiting(5*time.Second, w.local.submit(request{kind: claim, locks: "a", guest: true}))
			})
		})
	}
}

// The wait-timeout of a running holder does not fail it when its lock's namespace leaves the scope.
func TestScope_HolderDoesNotTimeOut(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
		holder := w.local.start(request{kind: job, locks: "a", guest: true, timeout: 5, duration: 30 * time.Second})
		w.runFor(10 * time.Second)
		w.local.setScope(guestNamespace)
		w.local.submit(request{kind: claim, locks: "a", guest: true})
		w.within(time.Minute, "the Job succeeds", func() bool { return holder.outcome == succeeded })
	})
}

// The controller survives an uninstall while another namespace is waiting, and stops no Job.
func TestUninstall_WithWaiterFromAnotherNamespace(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
		holder := w.local.start(request{kind: job, locks: "a", duration: 20 * time.Second})
		w.local.queue(request{kind: job, locks: "a", guest: true})
		holder.runs[0].lostLock = true
		must(w.local.delete("admin", w.local.list("PartialObjectMetadata")[0]))
		must(w.local.delete("admin", w.local.lock("a")))
		w.within(30*time.Second, "the Job succeeds", func() bool { return holder.outcome == succeeded && len(holder.runs) == 1 })
	})
}
