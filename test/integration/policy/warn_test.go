package policy

import (
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// expectWarning checks that a request succeeds with one warning that contains want, or with none if
// want is empty.
func expectWarning(t *testing.T, want string, request func(client.Client) error) {
	t.Helper()
	messages := &warnings{}
	c, err := clientWith(rest.ImpersonationConfig{UserName: authorUser}, messages)
	fixture.Must(t, err)
	fixture.Must(t, request(client.NewDryRunClient(c)))
	if got := messages.all(); want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0], want)) {
		t.Errorf("got the warnings %q, want %q", got, want)
	}
}

// Deleting a lock with a raised token warns and gives the raise command.
func TestWarnLocks_DeletingLockWithRaisedToken(t *testing.T) {
	ns := newNamespace(t)
	parent, key := newLock(ns, "orders"), newLock(ns, "orders.1")
	for _, l := range []*v1alpha1.DistLock{parent, key} {
		fixture.Must(t, admin.Create(t.Context(), l, fixture.AsImport))
		remove := func(c client.Client) error { return c.Delete(t.Context(), l.DeepCopy()) }
		l.Status.FencingToken = 1
		fixture.Must(t, admin.Status().Update(t.Context(), l))
		expectWarning(t, "", remove)
		l.Status.FencingToken = v1alpha1.MaxToken
		fixture.Must(t, admin.Status().Update(t.Context(), l))
		expectWarning(t, "kubectl distlock raise orders -n "+ns+" --to 9223372036854774784", remove)
		key.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(parent, v1alpha1.GroupVersion.WithKind("DistLock"))}
	}
}

// A run-once CronJob without a Job history causes a warning.
func TestWarnRunOnce_CronJobWithoutHistory(t *testing.T) {
	cron := newCronJob(newNamespace(t))
	create := func(c client.Client) error { return c.Create(t.Context(), cron.DeepCopy()) }
	cron.Annotations, cron.Spec.SuccessfulJobsHistoryLimit = map[string]string{v1alpha1.LockAnnotation: "nightly"}, new(int32(0))
	expectWarning(t, "", create)
	cron.Annotations[v1alpha1.OnceAnnotation] = "report"
	expectWarning(t, "spec.successfulJobsHistoryLimit: 0", create)
	cron.Spec.SuccessfulJobsHistoryLimit = new(int32(1))
	expectWarning(t, "", create)
}

// Deleting a claim before its work is recorded causes a warning.
func TestWarnRunOnce_ClaimDeletedBeforeRecord(t *testing.T) {
	claim := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: newNamespace(t), Name: "migration", Annotations: map[string]string{v1alpha1.DoneAnnotation: "true"}},
		Spec:       v1alpha1.LockClaimSpec{LockName: "db", Once: "schema-42"},
	}
	fixture.Must(t, admin.Create(t.Context(), claim))
	for _, c := range []struct {
		status       metav1.ConditionStatus
		reason, want string
	}{
		{metav1.ConditionTrue, v1alpha1.ReasonGranted, "spec.once: schema-42 may not be recorded yet"},
		{metav1.ConditionFalse, v1alpha1.ReasonLost, ""},
	} {
		meta.SetStatusCondition(&claim.Status.Conditions, metav1.Condition{Type: v1alpha1.GrantedCondition, Status: c.status, Reason: c.reason})
		fixture.Must(t, admin.Status().Update(t.Context(), claim))
		expectWarning(t, c.want, func(c client.Client) error { return c.Delete(t.Context(), claim.DeepCopy()) })
	}
}

// Deleting or moving a parent warns about its keys.
func TestWarnLocks_PerKeyParentDeletedOrMoved(t *testing.T) {
	parent := newLock(newNamespace(t), "orders")
	parent.Spec.PerKey = true
	fixture.Must(t, admin.Create(t.Context(), parent))
	update := func(c client.Client) error { return c.Update(t.Context(), parent.DeepCopy()) }
	parent.Spec.AllowedNamespaces = []string{"other"}
	expectWarning(t, "", update)
	parent.Spec.Hub = &v1alpha1.Hub{Name: "main"}
	expectWarning(t, "spec.hub: a key of this lock moves only when it is free", update)
	expectWarning(t, "kubectl distlock raise orders -n ", func(c client.Client) error { return c.Delete(t.Context(), parent) })
}

// A changed lease causes a warning only if a holder has a lease. Reapplying the lock or changing another field causes none.
func TestWarnLocks_LeaseChanged(t *testing.T) {
	l := newLock(newNamespace(t), "worker")
	l.Spec.LeaseDurationSeconds = 60
	expectWarning(t, "", func(c client.Client) error { return c.Create(t.Context(), l.DeepCopy()) })
	fixture.Must(t, admin.Create(t.Context(), l))
	patch := func(spec string) func(client.Client) error {
		return func(c client.Client) error {
			return c.Patch(t.Context(), l.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(`{"spec":{`+spec+`}}`)))
		}
	}
	raise := patch(`"leaseDurationSeconds":120`)
	expectWarning(t, "", raise)

	l.Status.FencingToken = 1
	l.Status.Holders = []v1alpha1.Hold{{
		Owner: "leader", Mode: v1alpha1.Exclusive, Permits: 1, FencingToken: 1, AcquireTime: metav1.NowMicro(), RenewTime: metav1.NowMicro(),
	}}
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	expectWarning(t, "", raise)

	l.Status.Holders[0].LeaseDurationSeconds = new(int32(30))
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	const want = "spec.leaseDurationSeconds: current holders and waiters keep their leases"
	expectWarning(t, want, raise)
	expectWarning(t, want, patch(`"leaseDurationSeconds":null`))
	expectWarning(t, "", patch(`"leaseDurationSeconds":60`))
	expectWarning(t, "", patch(`"minHoldSeconds":5`))
}

// A tool that sets a field manager is told that its suspension had no effect, at every attempt.
func TestWarnJobs_SuspensionWithFieldManager(t *testing.T) {
	job := runningJob(t, newNamespace(t))
	// This is the Job controller's last write, which would otherwise change the resourceVersion later.
	awaitJob(t, job, "has a ready pod", func() bool { return ptr.Deref(job.Status.Ready, 0) == 1 })
	patch := func(body string) func(client.Client) error {
		return func(c client.Client) error {
			return c.Patch(t.Context(), job.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(body)), client.FieldOwner("night-scheduler"))
		}
	}
	const suspend = `{"spec": {"suspend": true}}`
	expectWarning(t, "", patch(`{"spec": {"suspend": false}}`))
	expectWarning(t, "spec.suspend had no effect", patch(`{"metadata": {"labels": {"night": "true"}}, "spec": {"suspend": true}}`))
	fixture.Must(t, patch(suspend)(author))
	version := func() string {
		fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(job), job))
		return job.ResourceVersion
	}
	before := version()
	expectWarning(t, "To stop it until later, run kubectl distlock pause", patch(suspend))
	fixture.Must(t, patch(suspend)(author)) // expectWarning sends only a dry run
	if after := version(); after != before {
		t.Errorf("a repeated attempt changed the Job from version %s to %s, which would make a controller loop", before, after)
	}
}

// A manifest that gains suspend: true does not hold back its waiting Job, so kubectl apply warns. Other applies do not.
func TestWarnJobs_SuspensionAppliedToWaitingJob(t *testing.T) {
	job := waitingJob(t, newNamespace(t))
	apply := func(manifest string) func(client.Client) error {
		return func(c client.Client) error {
			patch := fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}}`, corev1.LastAppliedConfigAnnotation, manifest)
			return c.Patch(t.Context(), job.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(patch)), client.FieldOwner("kubectl-client-side-apply"))
		}
	}
	expectWarning(t, "", apply(`{"spec":{"suspend":false}}`))
	expectWarning(t, "spec.suspend had no effect: the Job is waiting for", apply(`{"spec":{"suspend":true}}`))
	fixture.Must(t, apply(`{"spec":{"suspend":true}}`)(author))
	expectWarning(t, "", apply(`{"spec":{"backoffLimit":3,"suspend":true}}`))

	// The manifest then says what is already true.
	job = waitingJob(t, newNamespace(t), func(j *batchv1.JobTemplateSpec) { j.Spec.Suspend = new(true) })
	expectWarning(t, "", apply(`{"spec":{"suspend":true}}`))
}

// Replacing a CronJob from a manifest without its lock causes a warning. Removing the annotation deliberately does not.
func TestWarnCronJobs_LockDropped(t *testing.T) {
	cron := newCronJob(newNamespace(t))
	manifest := cron.DeepCopy()
	cron.Annotations = map[string]string{v1alpha1.LockAnnotation: "nightly"}
	fixture.Must(t, admin.Create(t.Context(), cron))
	manifest.Name = cron.Name
	replace := func(manager string) func(client.Client) error {
		return func(c client.Client) error {
			return c.Update(t.Context(), manifest.DeepCopy(), client.FieldOwner(manager))
		}
	}
	expectWarning(t, `later runs no longer acquire DistLock "nightly"; to keep the lock, add the annotation to the manifest`, replace("kubectl-replace"))
	expectWarning(t, "", replace("kubectl-annotate"))
	manifest.Annotations = cron.Annotations
	expectWarning(t, "", replace("kubectl-replace"))
}

// The priority of a waiting Job can be changed to a valid value. For a running Job, that causes a warning.
func TestWarnJobs_Priority(t *testing.T) {
	ns := newNamespace(t)
	waiting, running := waitingJob(t, ns, annotate(v1alpha1.AheadAnnotation, "5m")), runningJob(t, ns)
	setTo := func(job client.Object, value string) func(client.Client) error {
		patch := client.RawPatch(types.MergePatchType, []byte(`{"metadata": {"annotations": {"distlock.dev/ahead": `+value+`}}}`))
		return func(c client.Client) error {
			return c.Patch(t.Context(), job.DeepCopyObject().(client.Object), patch, client.FieldOwner("kubectl-annotate"))
		}
	}
	expectWarning(t, "", setTo(waiting, `"1h"`))
	expectWarning(t, "", setTo(waiting, "null"))
	expectWarning(t, "the change has no effect, because the Job has started", setTo(running, `"1h"`))
	for _, invalid := range []string{`"61m"`, `"10"`, `""`, `"-5m"`} {
		expect(t, setTo(waiting, invalid)(author), invalid+" must be a duration of at most an hour")
	}
}

// The API server also sends the warnings when it rejects the deletion, so none of them reports a loss as a fact.
func TestWarnLocks_RejectedDeletion(t *testing.T) {
	l := newLock(newNamespace(t), "db")
	l.Spec.PerKey = true
	fixture.Must(t, admin.Create(t.Context(), l))
	l.Status.Done = []string{"schema-42"}
	l.Status.FencingToken = v1alpha1.MaxToken
	l.Status.Holders = []v1alpha1.Hold{{
		Owner: protocol.ClaimOwner("x"), Ref: protocol.ClaimRef("db", "x"), Mode: v1alpha1.Exclusive, Permits: 1,
		FencingToken: v1alpha1.MaxToken, AcquireTime: metav1.NowMicro(), RenewTime: metav1.NowMicro(),
	}}
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	messages := &warnings{}
	c, err := clientWith(rest.ImpersonationConfig{UserName: authorUser}, messages)
	fixture.Must(t, err)
	expect(t, c.Delete(t.Context(), l), "status.holders: held by")
	got := messages.all()
	if len(got) != 3 {
		t.Fatalf("got the warnings %q, want one each for the keys, the token and the records", got)
	}
	for _, warning := range got {
		if !strings.Contains(warning, "deleting this lock") {
			t.Errorf("the lock still exists, but the warning is %q", warning)
		}
	}
}
