package fleet_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/go-logr/logr"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fleet"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/internal/workload"
	"github.com/distlock-dev/distlock/lock"
)

var (
	all        *fleet.Fleet
	east, west *fleet.Cluster
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(workEnv); dir != "" {
		os.Exit(workIn(dir))
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	suite.IgnoreSurroundings()
	ctrl.SetLogger(logr.Discard())
	ctx := context.Background()
	var err error
	all, err = fleet.Start(ctx, fleet.Options{Members: []string{"east", "west"}})
	if err != nil {
		fmt.Fprintln(os.Stderr, "starting three clusters:", err)
		return 1
	}
	east, west = all.Members[0], all.Members[1]
	code := m.Run()
	if code != 0 {
		for _, c := range append(all.Members, all.Hub) {
			log, err := os.ReadFile(c.Controller.LogFile)
			fmt.Fprintf(os.Stderr, "the controller of %s says (error %v):\n%s\n", c.Name, err, log)
		}
	}
	if err := all.Stop(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// Jobs of two clusters run one at a time.
func TestHub_MutualExclusion(t *testing.T) {
	t.Parallel()
	ns, dir := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{}), t.TempDir()
	jobIn(t, east, ns, "first", work(dir, "first"))
	one := fixture.Token(untilJob(t, east, ns, "first", runs))
	jobIn(t, west, ns, "second", work(dir, "second"))
	awaitWaitingEvent(t, west, ns, "Waiting for DistLock ledger: hub main reports: waiting for DistLock "+ns+"/ledger: it is held; position 1 of 1")
	jobIn(t, east, ns, "third", work(dir, "third"))
	finish(t, dir, "first")
	two := fixture.Token(untilJob(t, west, ns, "second", runs))
	finish(t, dir, "second")
	three := fixture.Token(untilJob(t, east, ns, "third", runs))
	finish(t, dir, "third")
	for job, c := range map[string]*fleet.Cluster{"first": east, "second": west, "third": east} {
		untilJob(t, c, ns, job, func(j *batchv1.Job) bool { return j.Status.Succeeded == 1 })
	}
	if one >= two || two >= three {
		t.Errorf("the tokens are %d, %d, %d", one, two, three)
	}
	awaitCleanup(t, ns)
}

// Consecutive short Jobs run under a hub lock, and the controller never tries to restart one that is finishing.
func TestHub_PromptHandover(t *testing.T) {
	t.Parallel()
	ns := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{})
	for i := range 3 {
		name := fmt.Sprint("job-", i)
		jobIn(t, east, ns, name, []string{"true"})
		untilJob(t, east, ns, name, func(j *batchv1.Job) bool { return j.Status.CompletionTime != nil })
		awaitCleanup(t, ns)
	}
	var told eventsv1.EventList
	fixture.Must(t, east.Client.List(t.Context(), &told, client.InNamespace(ns)))
	for _, e := range told.Items {
		if e.Reason == "JobUpdateRefused" {
			t.Errorf("nothing was rejected, but %s got: %s", e.Regarding.Name, e.Note)
		}
	}
}

// While the hub is unavailable, holders continue and nothing starts.
func TestHub_OutageKeepsHoldersAndBlocksWaiters(t *testing.T) {
	// not parallel: it partitions a cluster
	ns, dir := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{}), t.TempDir()
	jobIn(t, east, ns, "first", work(dir, "first"))
	untilJob(t, east, ns, "first", runs)
	east.Link.Cut(true)
	t.Cleanup(func() { east.Link.Cut(false) })
	jobIn(t, east, ns, "second", work(dir, "second"))
	jobIn(t, west, ns, "third", work(dir, "third"))
	fixture.AwaitEvent(t, east.Client, ns, "", "hub main is unreachable")
	finish(t, dir, "first")
	untilJob(t, east, ns, "first", func(j *batchv1.Job) bool { return j.Status.Succeeded == 1 })
	fixture.AwaitEvent(t, west.Client, ns, "", "Waiting for DistLock ledger")
	for c, name := range map[*fleet.Cluster]string{east: "second", west: "third"} {
		j := &batchv1.Job{}
		fixture.Must(t, c.Client.Get(t.Context(), client.ObjectKey{Namespace: ns, Name: name}, j))
		if !ptr.Deref(j.Spec.Suspend, false) {
			t.Errorf("%s has started while the hub could not be reached", name)
		}
	}
	east.Link.Cut(false)
	finish(t, dir, "second")
	finish(t, dir, "third")
	untilJob(t, east, ns, "second", func(j *batchv1.Job) bool { return j.Status.Succeeded == 1 })
	untilJob(t, west, ns, "third", func(j *batchv1.Job) bool { return j.Status.Succeeded == 1 })
	awaitCleanup(t, ns)
}

// A revocation at the hub stops a member's Job.
func TestHub_RevokeStopsMemberJob(t *testing.T) {
	t.Parallel()
	ns, dir := shared(t, requeues, v1alpha1.DistLockSpec{}), t.TempDir()
	jobIn(t, east, ns, "first", []string{"sleep", "1000"})
	one := fixture.Token(untilJob(t, east, ns, "first", runs))
	jobIn(t, west, ns, "second", work(dir, "second"))
	l := fixture.AwaitAny(t, all.Hub.Client, ns, "as expected", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	fixture.Must(t, all.Hub.Client.Status().Patch(t.Context(), l, client.RawPatch(types.JSONPatchType, fmt.Appendf(nil,
		`[{"op": "add", "path": "/status/holders/0/revokeTime", "value": %q}]`, time.Now().UTC().Format(metav1.RFC3339Micro)))))
	two := fixture.Token(untilJob(t, west, ns, "second", runs))
	awaitWaitingEvent(t, east, ns, "Waiting for DistLock ledger: hub main reports: waiting for DistLock "+ns+"/ledger: it is held")
	finish(t, dir, "second")
	three := fixture.Token(untilJob(t, east, ns, "first", func(j *batchv1.Job) bool { return runs(j) && fixture.Token(j) != one }))
	if one >= two || two >= three {
		t.Errorf("the tokens are %d, %d, %d", one, two, three)
	}
}

// The hub's maxHoldSeconds fails a member's Job that has run.
func TestHub_LimitFailsMemberJob(t *testing.T) {
	t.Parallel()
	ns := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{})
	jobIn(t, east, ns, "first", []string{"sleep", "1000"})
	untilJob(t, east, ns, "first", func(j *batchv1.Job) bool { return ptr.Deref(j.Status.Ready, 0) > 0 })
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}}
	fixture.Must(t, all.Hub.Client.Patch(t.Context(), l, client.RawPatch(types.MergePatchType, []byte(`{"spec": {"maxHoldSeconds": 2}}`))))
	if end := workload.FinalCondition(untilJob(t, east, ns, "first", fixture.Finished)); end.Reason != v1alpha1.ReasonMaxHoldExceeded {
		t.Errorf("the Job ended with %+v", end)
	}
	awaitCleanup(t, ns)
}

// The lock has no local waiter, so nothing else triggers a reconcile.
func TestHub_NewKubeconfigDeliversMissedChanges(t *testing.T) {
	// not parallel: other tests' locks would reload the kubeconfig
	ns, dir := shared(t, requeues, requeues), t.TempDir()
	jobIn(t, east, ns, "first", []string{"sleep", "1000"})
	one := fixture.Token(untilJob(t, east, ns, "first", runs))
	claim := fixture.AwaitAny(t, all.Hub.Client, east.Name, "as expected", func(c *v1alpha1.LockClaim) bool { return c.Spec.LockName == ns+"/ledger" })
	east.Link.Cut(true)
	if err := all.Hub.Client.Delete(t.Context(), claim); !apierrors.IsForbidden(err) {
		t.Fatalf("deleting a member's granted claim returned %v", err)
	}
	fixture.Until(t, "the hold is revoked", func() bool { return revoke(t.Context(), all.Hub, ns) })
	fixture.Until(t, "the claim is deleted", func() bool { return all.Hub.Client.Delete(t.Context(), claim) == nil })
	jobIn(t, west, ns, "second", work(dir, "second"))
	untilJob(t, west, ns, "second", runs)
	fixture.Must(t, all.Connect(t.Context(), east))
	untilJob(t, east, ns, "first", func(j *batchv1.Job) bool { return ptr.Deref(j.Spec.Suspend, false) })
	finish(t, dir, "second")
	untilJob(t, east, ns, "first", func(j *batchv1.Job) bool { return runs(j) && fixture.Token(j) > one })
}

// A member that is partitioned for too long stops its Jobs.
func TestHub_LongPartitionStopsJobs(t *testing.T) {
	// not parallel: it partitions a cluster
	ns, dir := shared(t, requeues, requeues), t.TempDir()
	l := &v1alpha1.DistLock{}
	fixture.Must(t, east.Client.Get(t.Context(), client.ObjectKey{Namespace: ns, Name: "ledger"}, l))
	l.Spec.Hub.LostAfterSeconds = ptr.To[int32](300)
	fixture.Must(t, east.Client.Update(t.Context(), l))
	jobIn(t, east, ns, "first", []string{"sleep", "1000"})
	one := fixture.Token(untilJob(t, east, ns, "first", runs))
	claim := fixture.AwaitAny(t, all.Hub.Client, east.Name, "as expected", func(c *v1alpha1.LockClaim) bool { return c.Spec.LockName == ns+"/ledger" })
	if most := ptr.Deref(claim.Spec.RenewSeconds, 0); most < 300+60 {
		t.Errorf("the hub waits for only %d seconds", most)
	}
	east.Link.Cut(true)
	t.Cleanup(func() { east.Link.Cut(false) })
	l = fixture.AwaitAny(t, east.Client, ns, "as expected", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	fixture.Must(t, east.Client.Status().Patch(t.Context(), l, client.RawPatch(types.JSONPatchType, fmt.Appendf(nil, // as if the partition had started then
		`[{"op": "add", "path": "/status/holders/0/renewTime", "value": %q}]`, time.Now().Add(-301*time.Second).UTC().Format(metav1.RFC3339Micro)))))
	fixture.AwaitEvent(t, east.Client, ns, "", "because this cluster has not reached hub main for 5m0s")
	untilJob(t, east, ns, "first", func(j *batchv1.Job) bool { return ptr.Deref(j.Spec.Suspend, false) && j.Status.Active == 0 })
	fixture.AwaitAny(t, east.Client, ns, "as expected", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 0 })
	jobIn(t, west, ns, "second", work(dir, "second"))
	east.Link.Cut(false)
	untilJob(t, west, ns, "second", runs)
	finish(t, dir, "second")
	untilJob(t, east, ns, "first", func(j *batchv1.Job) bool { return runs(j) && fixture.Token(j) > one })
}

// A member's claim acquires the lock in its turn.
func TestHub_MemberClaim(t *testing.T) {
	t.Parallel()
	ns, dir := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{}), t.TempDir()
	claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "by-hand"}, Spec: v1alpha1.LockClaimSpec{LockName: "ledger"}}
	fixture.Must(t, east.Client.Create(t.Context(), claim))
	reason := func(reason string) func(*v1alpha1.LockClaim) bool {
		return func(c *v1alpha1.LockClaim) bool {
			return len(c.Status.Conditions) == 1 && c.Status.Conditions[0].Reason == reason
		}
	}
	fixture.AwaitAny(t, east.Client, ns, "as expected", reason(v1alpha1.ReasonGranted))
	jobIn(t, west, ns, "skips", work(dir, "skips"), v1alpha1.IfHeldAnnotation, v1alpha1.SkipIfHeld)
	untilJob(t, west, ns, "skips", func(j *batchv1.Job) bool {
		return len(j.Status.Conditions) > 0 && j.Status.Conditions[len(j.Status.Conditions)-1].Reason == v1alpha1.ReasonLockHeld
	})
	jobIn(t, west, ns, "second", work(dir, "second"))
	fixture.AwaitEvent(t, west.Client, ns, "", "Waiting for DistLock ledger")
	fixture.Must(t, east.Client.Delete(t.Context(), claim))
	untilJob(t, west, ns, "second", runs)
	finish(t, dir, "second")
}

// A program at the hub hands over to a member's claim, and the hold is revoked before the claim's status is updated.
func TestHub_RevokeBeforeClaimIsGranted(t *testing.T) {
	// not parallel: it stops the hub's controller
	ns, dir := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{}), t.TempDir()
	c, err := lock.NewClient(all.Hub.Config(), lock.Namespace(ns))
	fixture.Must(t, err)
	t.Cleanup(func() { _ = c.Close(context.WithoutCancel(t.Context())) })
	h, err := c.Acquire(t.Context(), "ledger", lock.Lease(time.Minute))
	fixture.Must(t, err)
	jobIn(t, east, ns, "first", work(dir, "first"))
	fixture.AwaitAny(t, all.Hub.Client, east.Name, "as expected", func(c *v1alpha1.LockClaim) bool {
		return c.Spec.LockName == ns+"/ledger" && len(c.Status.Conditions) > 0
	})
	fixture.AwaitAny(t, all.Hub.Client, ns, "as expected", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	resume := all.Hub.Controller.Suspend()
	t.Cleanup(resume)
	fixture.Must(t, h.Release(t.Context()))
	l := fixture.AwaitAny(t, all.Hub.Client, ns, "as expected", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && l.Status.Holders[0].LeaseDurationSeconds == nil
	})
	fixture.Must(t, all.Hub.Client.Status().Patch(t.Context(), l, client.RawPatch(types.JSONPatchType, fmt.Appendf(nil,
		`[{"op": "add", "path": "/status/holders/0/revokeTime", "value": %q}]`, time.Now().UTC().Format(metav1.RFC3339Micro)))))
	resume()
	finish(t, dir, "first")
	untilJob(t, east, ns, "first", func(j *batchv1.Job) bool { return j.Status.Succeeded == 1 })
	awaitCleanup(t, ns)
}

// Another replica may be about to start such a Job, so its claim must be kept until the Job has certainly ended.
func TestHub_ClaimKeptWhileTimeoutIsRejected(t *testing.T) {
	t.Parallel()
	ns, dir := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{}), t.TempDir()
	jobIn(t, west, ns, "first", work(dir, "first"))
	untilJob(t, west, ns, "first", runs)
	refuse := "object.metadata.namespace != '" + ns + "' || !has(object.status.conditions) || object.status.conditions.all(c, c.type != 'FailureTarget')"
	policy := &admissionregistrationv1.ValidatingAdmissionPolicy{ObjectMeta: metav1.ObjectMeta{Name: ns}, Spec: admissionregistrationv1.ValidatingAdmissionPolicySpec{
		MatchConstraints: &admissionregistrationv1.MatchResources{ResourceRules: []admissionregistrationv1.NamedRuleWithOperations{{RuleWithOperations: admissionregistrationv1.RuleWithOperations{
			Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Update},
			Rule:       admissionregistrationv1.Rule{APIGroups: []string{"batch"}, APIVersions: []string{"v1"}, Resources: []string{"jobs/status"}},
		}}}},
		Validations: []admissionregistrationv1.Validation{{Expression: refuse}},
	}}
	binding := &admissionregistrationv1.ValidatingAdmissionPolicyBinding{ObjectMeta: metav1.ObjectMeta{Name: ns}, Spec: admissionregistrationv1.ValidatingAdmissionPolicyBindingSpec{
		PolicyName: ns, ValidationActions: []admissionregistrationv1.ValidationAction{admissionregistrationv1.Deny},
	}}
	fixture.Must(t, east.Client.Create(t.Context(), policy))
	fixture.Must(t, east.Client.Create(t.Context(), binding))
	fixture.Must(t, east.AwaitPolicies(t.Context()))
	jobIn(t, east, ns, "gives-up", work(dir, "gives-up"), v1alpha1.WaitTimeoutAnnotation, "5s")
	claim := fixture.AwaitAny(t, all.Hub.Client, east.Name, "as expected", func(c *v1alpha1.LockClaim) bool { return c.Spec.LockName == ns+"/ledger" })
	fixture.AwaitEvent(t, east.Client, ns, "", "Cannot be started or suspended")
	now := &v1alpha1.LockClaim{}
	if err := all.Hub.Client.Get(t.Context(), client.ObjectKeyFromObject(claim), now); err != nil || now.UID != claim.UID {
		t.Errorf("its claim at the hub is gone (%v), and the Job could still be started", err)
	}
	fixture.Must(t, east.Client.Delete(t.Context(), binding))
	untilJob(t, east, ns, "gives-up", func(j *batchv1.Job) bool {
		return len(j.Status.Conditions) > 0 && j.Status.Conditions[len(j.Status.Conditions)-1].Type == batchv1.JobFailed
	})
	finish(t, dir, "first")
	awaitCleanup(t, ns)
}

// The hub claims of a deleted namespace are released.
func TestHub_DeletedNamespaceReleasesClaims(t *testing.T) {
	t.Parallel()
	ns, dir := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{}), t.TempDir()
	jobIn(t, east, ns, "first", work(dir, "first"))
	untilJob(t, east, ns, "first", runs)
	jobIn(t, east, ns, "waits", work(dir, "waits"))
	fixture.AwaitAny(t, all.Hub.Client, ns, "as expected", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	jobIn(t, west, ns, "second", []string{"true"})
	fixture.Must(t, east.Client.Delete(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns}}))
	untilJob(t, west, ns, "second", func(j *batchv1.Job) bool { return j.Status.Succeeded == 1 })
}

// A Secret that was copied to another cluster would let the two delete each other's claims.
func TestHub_MembersDoNotShareClaim(t *testing.T) {
	t.Parallel()
	ns := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{})
	fixture.Must(t, west.AddHub("copied", east.Hub(fleet.HubName)))
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "other"}, Spec: v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "copied"}}}
	fixture.Must(t, west.Client.Create(t.Context(), l))
	jobIn(t, west, ns, "waits", []string{"true"}, v1alpha1.LockAnnotation, "other")
	fixture.AwaitEvent(t, west.Client, ns, "", "hub copied: another cluster uses namespace east at the hub")
}

// A hub whose controller is unavailable is reported by name.
func TestHub_ControllerUnavailable(t *testing.T) {
	// not parallel: it stops the hub's controller
	ns := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{})
	resume := all.Hub.Controller.Suspend()
	t.Cleanup(resume)
	jobIn(t, east, ns, "waits", []string{"true"})
	fixture.AwaitEvent(t, east.Client, ns, "", "hub main has not responded: check the DistLock controller there")
	resume()
	untilJob(t, east, ns, "waits", func(j *batchv1.Job) bool { return j.Status.Succeeded == 1 })
}

// A hub that is not connected is reported by name.
func TestHub_NotConnected(t *testing.T) {
	t.Parallel()
	ns := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{})
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "other"}, Spec: v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "nowhere"}}}
	fixture.Must(t, east.Client.Create(t.Context(), l))
	jobIn(t, east, ns, "waits", []string{"true"}, v1alpha1.LockAnnotation, "other")
	fixture.AwaitEvent(t, east.Client, ns, "", "hub nowhere has no kubeconfig: correct spec.hub.name of the lock, or add the hub's kubeconfig under this name to the Secret distlock-hubs")
}
