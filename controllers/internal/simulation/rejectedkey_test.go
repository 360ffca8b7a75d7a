package simulation

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// keyPolicy rejects the creation of some locks. Like some webhooks, it words each rejection differently.
type keyPolicy struct {
	client.Client
	rejected sets.Set[string]
}

func rejectionOf(key string) string { return key + " lacks a label" }

func (p keyPolicy) Create(ctx context.Context, o client.Object, opts ...client.CreateOption) error {
	if !p.rejected.Has(o.GetName()) {
		return p.Client.Create(ctx, o, opts...)
	}
	return apierrors.NewForbidden(schema.GroupResource{}, o.GetName(), fmt.Errorf("%s (request %d)", rejectionOf(o.GetName()), time.Now().UnixNano()))
}

// rejectKeys applies a keyPolicy to the controller. Delete a key from the result to admit it.
func (c *cluster) rejectKeys(keys ...string) sets.Set[string] {
	rejected := sets.New(keys...)
	for _, r := range c.replicas {
		r.options.Cluster.Client = keyPolicy{Client: r.options.Cluster.Client, rejected: rejected}
	}
	return rejected
}

// addWaitingClaim creates a claim that no process uses. The result returns its stored version.
func (c *cluster) addWaitingClaim(namespace, locks string, leased bool) func() *v1alpha1.LockClaim {
	waiting := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "waiting"}}
	waiting.Spec.LockName = locks
	if leased {
		waiting.Spec.LeaseDurationSeconds = new(int32(3600))
	}
	must(c.create("user", waiting))
	return func() *v1alpha1.LockClaim { return latest(c, waiting) }
}

func quotes(text any, key string) bool { return strings.Contains(fmt.Sprint(text), rejectionOf(key)) }

// A claim and doctor quote the rejection of a key until that key exists. The claim keeps waiting, and is not rewritten.
func TestRejectedKey_Quoted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		locks      string
		leased     bool
		wantReason string
	}{
		"leased":            {locks: "a.1", leased: true, wantReason: v1alpha1.ReasonLockNotFound},
		"leased multi-lock": {locks: "b,a.1", leased: true, wantReason: v1alpha1.ReasonLockNotFound},
		"bound":             {locks: "a.1", wantReason: v1alpha1.ReasonLockNotFound},
		"bound multi-lock":  {locks: "b,a.1", wantReason: v1alpha1.ReasonWaiting},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(3) {
				simulate(t, seed, func(w *world) {
					w.local.createLock("b", spec{})
					w.withLocks(spec{PerKey: true}, "a")
					o := w.local.observe()
					rejected := w.local.rejectKeys("a.1")
					w.local.start(request{kind: claim, locks: "b", duration: time.Hour})
					stored := w.local.addWaitingClaim(lockNamespace, c.locks, c.leased)
					w.runFor(2 * time.Second)
					first := stored()
					if lockclaim.Reason(first) != c.wantReason || !quotes(first.Status, "a.1") || !quotes(o.said(), "a.1") {
						w.failf("the claim has %v, and doctor says:\n%s", first.Status, o.said())
					}
					w.runFor(20 * time.Second)
					w.within(0, "the claim is unchanged", func() bool { return stored().ResourceVersion == first.ResourceVersion })
					rejected.Clear()
					w.runFor(10 * time.Second)
					if w.local.lock("a.1") == nil || quotes(stored().Status, "a.1") || o.reports(diagnosis.KeyNotCreated) {
						w.failf("the claim has %v, and doctor says:\n%s", stored().Status, o.said())
					}
				})
			}
		})
	}
}

// A multi-lock claim quotes one rejected key, and the other once the first exists.
func TestRejectedKey_TwoKeys(t *testing.T) {
	t.Parallel()
	for _, leased := range []bool{false, true} {
		simulate(t, 0, func(w *world) {
			w.withLocks(spec{PerKey: true}, "a")
			rejected := w.local.rejectKeys("a.1", "a.2")
			stored := w.local.addWaitingClaim(lockNamespace, "a.1,a.2", leased)
			w.runFor(2 * time.Second)
			first := stored()
			quoted, other := "a.1", "a.2"
			if !quotes(first.Status, quoted) {
				quoted, other = other, quoted
			}
			w.runFor(20 * time.Second)
			w.within(0, "one key stays quoted", func() bool { return quotes(first.Status, quoted) && stored().ResourceVersion == first.ResourceVersion })
			rejected.Delete(quoted)
			w.within(15*time.Second, "the other key is quoted", func() bool { return quotes(stored().Status, other) })
		})
	}
}

// A claim quotes the rejection only while the parent exists, although its reason stays the same. Other changes of its
// message still cost no write.
func TestRejectedKey_AfterMissingParent(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{})
		w.local.rejectKeys("a.1")
		stored := w.local.addWaitingClaim(lockNamespace, "a.1", false)
		w.within(time.Second, "the claim has a status", func() bool { return lockclaim.Reason(stored()) == v1alpha1.ReasonLockNotFound })
		w.local.createLock("a", spec{PerKey: true})
		w.within(10*time.Second, "the claim quotes the rejection", func() bool { return quotes(stored().Status, "a.1") })
		must(w.local.delete("admin", w.local.lock("a")))
		w.within(10*time.Second, "the quote is gone", func() bool { return !quotes(stored().Status, "a.1") })
		version := stored().ResourceVersion
		w.local.createLock("a", spec{}) // the advice is now to set perKey
		w.runFor(10 * time.Second)
		w.local.submit(request{kind: job, locks: "a.1"})
		w.runFor(time.Second)
		w.within(0, "the claim is unchanged", func() bool { return stored().ResourceVersion == version })
	})
}

// doctor quotes the rejection from a Job too. A claim in another namespace does not learn it.
func TestRejectedKey_JobAndGuest(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		o := w.local.observe()
		w.local.rejectKeys("a.1")
		w.local.submit(request{kind: job, locks: "a.1"})
		guest := w.local.addWaitingClaim(guestNamespace, lockNamespace+"/a.1", true)
		w.runFor(5 * time.Second)
		if problems, _ := o.doctor(); !quotes(problems, "a.1") || quotes(guest().Status, "a.1") {
			w.failf("the guest's claim has %v, and doctor reports %v", guest().Status, problems)
		}
	})
}

// A limit on keys still ends an application's wait if a policy has rejected its key before.
func TestRejectedKey_ThenLimitReached(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{PerKey: true}, "a")
		w.local.rejectKeys("a.1")
		w.local.start(request{kind: claim, locks: "a.2", duration: time.Hour})
		stored := w.local.addWaitingClaim(lockNamespace, "a.1", true)
		w.within(2*time.Second, "the claim quotes the rejection", func() bool { return quotes(stored().Status, "a.1") })
		for _, r := range w.local.replicas {
			r.options.Replica.Keys.Max = 1
		}
		w.within(10*time.Second, "the claim is rejected", func() bool { return lockclaim.Reason(stored()) == v1alpha1.ReasonTooManyKeys })
		for _, r := range w.local.replicas {
			r.options.Replica.Keys.Max = 100
		}
		w.runFor(10 * time.Second)
		w.within(0, "that is final", func() bool { return lockclaim.Reason(stored()) == v1alpha1.ReasonTooManyKeys })
	})
}
