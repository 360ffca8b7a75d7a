package tenants

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

// installScope installs the documented kustomization, which selects namespaces with locks=enabled.
func installScope(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	fixture.Must(t, os.CopyFS(filepath.Join(dir, "config"), os.DirFS(filepath.Join(env.Root(t), "config"))))
	script, _, _ := strings.Cut(env.Commands(t, "docs/operations/shared-clusters.md", "scope"), "kubectl apply")
	older, err := testEnv.NeedsWebhook()
	fixture.Must(t, err)
	if older {
		script = strings.ReplaceAll(script, "config/default", "config/older")
	}
	testEnv.Shell(t, dir, "default", script)
	t.Cleanup(func() { fixture.Must(t, testEnv.Install(context.WithoutCancel(t.Context()), env.Root(t))) })
	fixture.Must(t, testEnv.InstallFrom(t.Context(), filepath.Join(dir, "scoped")))
}

func (u *tenant) setInScope(inScope bool) {
	u.t.Helper()
	_, err := testEnv.Kubectl(u.t.Context(), "label", "--overwrite", "namespace", u.namespace, map[bool]string{true: "locks=enabled", false: "locks-"}[inScope])
	fixture.Must(u.t, err)
	fixture.Until(u.t, "admission sees the label", func() bool {
		return inScope == (u.Create(u.t.Context(), u.newJob("probe", "any"), client.DryRunAll) == nil)
	})
}

// awaitCached waits until the controller's cache has, or lacks, a lock.
func awaitCached(r *faults.Replica, u *tenant, lock string, want bool) {
	u.t.Helper()
	fixture.Until(u.t, fmt.Sprintf("cached is %t for %s", want, lock), func() bool {
		all, err := r.Gauges(u.t.Context())
		_, found := all[fmt.Sprintf(`distlock_holds{lock=%q,namespace=%q}`, lock, u.namespace)]
		return err == nil && found == want
	})
}

func TestScope_EnterAndLeave(t *testing.T) {
	installScope(t)
	r := startController(t)
	inside := newTenant(t)
	inside.setInScope(true)
	inside.roundTrip()
	if missing, found := gauge(t, r, "distlock_missing_policies"); missing != 0 || !found {
		t.Errorf("%v policies count as modified", missing)
	}
	t.Run("outside", func(t *testing.T) { testOutside(t, r, inside) })
	t.Run("leave and enter", func(t *testing.T) { testLeaveAndEnter(t, r, inside) })
	t.Run("guest leaves", func(t *testing.T) { testGuestLeaves(t, inside) })
	t.Run("order on entry", testOrderOnEntry)
	t.Run("adoption on entry", testAdoptionOnEntry)
}

// The runbook's repair removes a list item that applying keeps, and leaves the scope in place.
func TestScope_RunbookRepairsModifiedPolicy(t *testing.T) {
	const (
		policy = "validatingadmissionpolicy distlock-check-pods"
		extra  = `[{"op": "add", "path": "/spec/matchConditions/-", "value": {"name": "extra", "expression": "false"}}]`
	)
	kubectl := func(arguments string) string { return testEnv.Shell(t, t.TempDir(), "default", "kubectl "+arguments) }
	installScope(t)
	kubectl("patch " + policy + " --type=json -p '" + extra + "'")
	kubectl("delete " + policy)
	installScope(t)
	if conditions := kubectl("get " + policy + " -o jsonpath='{.spec.matchConditions[*].name}'"); strings.Contains(conditions, "extra") {
		t.Errorf("the policy has the conditions %s", conditions)
	}
	scope := kubectl("get validatingadmissionpolicybinding distlock-check-pods -o jsonpath='{.spec.matchResources.namespaceSelector.matchLabels.locks}'")
	if scope != "enabled" {
		t.Errorf("the scope is locks=%q", scope)
	}
}

func testOutside(t *testing.T, r *faults.Replica, inside *tenant) {
	u := newTenant(t)
	job := u.newJob("job", "ledger")
	cron := &batchv1.CronJob{ObjectMeta: *job.ObjectMeta.DeepCopy(), Spec: batchv1.CronJobSpec{Schedule: "0 0 1 1 *"}}
	cron.Spec.JobTemplate.Spec = job.Spec
	for _, o := range []client.Object{job, cron} {
		if err := u.Create(t.Context(), o); err == nil || !strings.Contains(err.Error(), "scope of DistLock") {
			t.Errorf("creating a %T: %v", o, err)
		}
	}
	claim := newClaim("claim", "ledger")
	u.create(u.newJob("plain", ""), newLock("ledger", v1alpha1.DistLockSpec{}), claim)
	inside.roundTrip()
	awaitCached(r, u, "ledger", false)
	u.refresh(claim)
	if len(claim.Status.Conditions) > 0 {
		t.Errorf("the controller has responded to the claim: %+v", claim.Status)
	}
	if report := runDoctor(t, u.namespace); !strings.Contains(report, "is not served for LockClaim/claim, because namespace "+u.namespace+" is outside the scope") || strings.Contains(report, "Modified") {
		t.Errorf("doctor reports:\n%s", report)
	}
}

// Outside the scope, a holder runs to its end, and its lock is not passed on until the namespace returns.
func testLeaveAndEnter(t *testing.T, r *faults.Replica, inside *tenant) {
	u := newTenant(t)
	invariants.Enforce(t, testEnv.Client(), u.namespace)
	u.setInScope(true)
	l, holder, first, second := newLock("ledger", v1alpha1.DistLockSpec{}), u.newJob("holder", "ledger"), u.newJob("first", "ledger"), u.newJob("second", "ledger")
	u.create(l, holder)
	u.awaitRunning(holder)
	u.create(first, second)
	u.await(l, "has two waiters", func() bool { return len(l.Status.Queue) == 2 })

	u.setInScope(false)
	awaitCached(r, u, "ledger", false)
	if err := u.Patch(t.Context(), first, client.RawPatch(types.MergePatchType, []byte(`{"spec": {"suspend": false}}`))); err == nil {
		t.Error("a waiting Job can be resumed")
	}
	u.finish("holder")
	u.await(holder, "has succeeded", func() bool { return fixture.Finished(holder) && holder.Status.Succeeded == 1 })
	inside.roundTrip()
	u.refresh(l)
	if l.Status.Holders[0].Ref.UID != holder.UID {
		t.Errorf("the lock was passed on: %+v", l.Status)
	}

	u.setInScope(true)
	u.awaitRunning(first)
	u.finish("first")
	u.awaitRunning(second)
}

// A lock inside the scope is released by a holder outside it, and is no longer granted to waiters there.
func testGuestLeaves(t *testing.T, inside *tenant) {
	guest := newTenant(t)
	guest.setInScope(true)
	l, name := newLock("shared", v1alpha1.DistLockSpec{AllowedNamespaces: []string{guest.namespace}}), inside.namespace+"/shared"
	holder, waiter, local := guest.newJob("holder", name), guest.newJob("waiter", name), inside.newJob("local", "shared")
	inside.create(l)
	guest.create(holder)
	guest.awaitRunning(holder)
	guest.create(waiter)
	inside.create(local)
	inside.await(l, "has two waiters", func() bool { return len(l.Status.Queue) == 2 })

	guest.setInScope(false)
	inside.await(l, "has one waiter", func() bool { return len(l.Status.Queue) == 1 })
	if l.Status.Holders[0].Ref.UID != holder.UID {
		t.Fatalf("the running guest has lost the lock: %+v", l.Status)
	}
	guest.finish("holder")
	inside.awaitRunning(local)
	inside.finish("local")
	guest.setInScope(true)
	guest.awaitRunning(waiter)
}

// A namespace's objects are loaded in pages, by name. None is served before the last page.
func testOrderOnEntry(t *testing.T) {
	u := newTenant(t)
	first := newClaim("z-first", "ledger")
	u.create(newLock("ledger", v1alpha1.DistLockSpec{}), first)
	<-time.After(time.Second) // creation times have a resolution of one second
	fixture.Must(t, u.createMany(400, func(i int) client.Object { return newClaim(fmt.Sprint("c", i), "ledger") }))
	u.setInScope(true)
	u.awaitGranted(first)
	u.setInScope(false)
}

// No policy rejects annotating a running Job through its status, so this simulates a Job that predates the
// installation.
func testAdoptionOnEntry(t *testing.T) {
	u := newTenant(t)
	job := u.newJob("early", "")
	u.create(job)
	u.awaitRunning(job)
	fixture.Must(t, testEnv.Client().Status().Patch(t.Context(), job, client.RawPatch(types.MergePatchType, []byte(`{"metadata": {"annotations": {"distlock.dev/lock": "ledger"}}}`))))
	if report := runDoctor(t, u.namespace); !strings.Contains(report, "Job/early (without the lock)") {
		t.Errorf("doctor reports:\n%s", report)
	}
	u.setInScope(true)
	u.await(job, "is adopted", func() bool { return job.Labels[v1alpha1.GatedLabel] != "" && *job.Spec.Suspend })
}
