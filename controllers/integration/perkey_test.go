package integration_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Jobs with the same key run one at a time.
func TestPerKey_JobsSerializedByKey(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true, MaxHoldSeconds: new(int32(3600))})
	first := jobOn(t, ns, "first", "orders.4711")
	pod := podOf(t, first)
	again := jobOn(t, ns, "again", "orders.4711")
	untilQueued(t, ns, "orders.4711", 1)
	setPhase(t, podOf(t, jobOn(t, ns, "other", "orders.4712")), corev1.PodSucceeded) // concurrently with the first
	awaitEventContaining(t, jobOn(t, ns, "all", "orders"), "LockNotFound", "only its keys can be acquired")
	if l := getLock(t, ns, "orders.4711"); !heldBy(first)(l) || l.Spec.PerKey || *l.Spec.MaxHoldSeconds != 3600 {
		t.Errorf("the lock for the key is %+v", l)
	}
	setPhase(t, pod, corev1.PodSucceeded)
	setPhase(t, podOf(t, again), corev1.PodSucceeded)
	untilFree(t, ns, "orders.4711")
}

// No lock is created for a key whose parent is misspelled.
func TestPerKey_MisspelledParent(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	lockIn(t, ns, "customers", v1alpha1.DistLockSpec{})
	awaitEventContaining(t, jobOn(t, ns, "misspelt", "order.4711"), "LockNotFound", "Did you mean orders.4711?")
	awaitEventContaining(t, jobOn(t, ns, "two-dots", "orders.eu.4711"), "LockNotFound", protocol.KeyName("orders", "eu.4711"))
	awaitEventContaining(t, jobOn(t, ns, "not-per-key", "customers.7"), "LockNotFound", "set spec.perKey of DistLock customers")
	claim := untilClaim(t, claimOn(t, ns, "claim", "customers.8", nil), v1alpha1.ReasonLockNotFound)
	if said := claim.Status.Conditions[0].Message; !strings.Contains(said, "set spec.perKey of DistLock customers") {
		t.Errorf("the claim got %q", said)
	}
	var locks v1alpha1.DistLockList
	fixture.Must(t, admin.List(t.Context(), &locks, client.InNamespace(ns)))
	if len(locks.Items) != 2 {
		t.Errorf("there are %d locks", len(locks.Items))
	}
}

// Waiters for a key are reconciled when its lock can be created.
func TestPerKey_CreatingParentWakesWaiters(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	early := untilClaim(t, claimOn(t, ns, "early", "orders.4711", nil), v1alpha1.ReasonLockNotFound)
	awaitReconciles(t, ns)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	untilClaim(t, early, v1alpha1.ReasonGranted)
	customers := lockIn(t, ns, "customers", v1alpha1.DistLockSpec{})
	early = untilClaim(t, claimOn(t, ns, "customer", "customers.7", nil), v1alpha1.ReasonLockNotFound)
	awaitReconciles(t, ns)
	fixture.Must(t, admin.Patch(t.Context(), customers, client.RawPatch("application/merge-patch+json", []byte(`{"spec": {"perKey": true}}`))))
	untilClaim(t, early, v1alpha1.ReasonGranted)
}

// awaitReconciles waits for the reconcile that the controller's own status update of a claim triggers.
func awaitReconciles(t *testing.T, ns string) {
	t.Helper()
	for range 3 {
		awaitResponse(t, ns)
	}
}

// If a quota rejects the lock, its waiters get the reason, and are granted it later.
func TestPerKey_RejectedCreationIsRetried(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	quota := &corev1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "few"},
		Spec:       corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{"count/distlocks.distlock.dev": resource.MustParse("1")}},
	}
	fixture.Must(t, admin.Create(t.Context(), quota))
	quota.Status = corev1.ResourceQuotaStatus{Hard: quota.Spec.Hard, Used: quota.Spec.Hard} // no controller of quotas runs here
	fixture.Must(t, admin.Status().Update(t.Context(), quota))
	fixture.Must(t, fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		probe := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "probe"}}
		err := admin.Create(ctx, probe, client.DryRunAll)
		return apierrors.IsForbidden(err), nil // it takes effect a moment later
	}))
	job := jobOn(t, ns, "job", "orders.4711")
	awaitEventContaining(t, job, "LockNotFound", "exceeded quota")
	fixture.Must(t, admin.Delete(t.Context(), quota))
	setPhase(t, podOf(t, job), corev1.PodSucceeded)
}

// perKeyFixture is a per-key parent lock and a controller whose clock the test sets.
type perKeyFixture struct {
	*testing.T
	ns       string
	clock    *clocktesting.FakePassiveClock
	parent   *v1alpha1.DistLock
	jobCount int
}

func newPerKeyFixture(t *testing.T, ns string, spec v1alpha1.DistLockSpec) *perKeyFixture {
	t.Helper()
	k := &perKeyFixture{T: t, ns: ns, clock: clocktesting.NewFakePassiveClock(time.Now())}
	startController(t, ns, func(s *settings) { s.clock = k.clock })
	spec.PerKey = true
	k.parent = lockIn(t, ns, "orders", spec)
	return k
}

// use runs a Job under a lock. It returns the Job and its fencing token.
func (k *perKeyFixture) use(lock string, change ...func(*batchv1.Job)) (*batchv1.Job, int64) {
	k.Helper()
	k.jobCount++
	job := jobOn(k.T, k.ns, "turn-"+string(rune('a'+k.jobCount)), lock, change...)
	pod := podOf(k.T, job)
	token := untilLock(k.T, k.ns, lock, "held", heldBy(job)).Status.FencingToken
	setPhase(k.T, pod, corev1.PodSucceeded)
	untilFree(k.T, k.ns, lock)
	untilJob(k.T, k.ns, job.Name, "complete", fixture.Complete)
	return job, token
}

// advanceClock advances the clock once the controller has observed all locks. It then triggers a reconcile through a finished
// Job, which does not count as a use of the lock.
func (k *perKeyFixture) advanceClock(d time.Duration, finished *batchv1.Job) {
	k.Helper()
	k.jobCount++
	name := "marker-" + string(rune('a'+k.jobCount))
	waits := untilClaim(k.T, claimOn(k.T, k.ns, name, name, nil), v1alpha1.ReasonLockNotFound)
	lockIn(k.T, k.ns, name, v1alpha1.DistLockSpec{})
	untilClaim(k.T, waits, v1alpha1.ReasonGranted) // only the watch on locks has woken it
	k.clock.SetTime(k.clock.Now().Add(d))
	fixture.Must(k.T, admin.Delete(k.Context(), finished, client.PropagationPolicy(metav1.DeletePropagationBackground)))
}

// An idle per-key lock is deleted.
func TestPerKey_IdleLockIsDeleted(t *testing.T) {
	t.Parallel()
	k := newPerKeyFixture(t, namespace(t), v1alpha1.DistLockSpec{})
	first, before := k.use("orders.4711")
	used, _ := k.use("orders.4712")
	made := getLock(t, k.ns, "orders.4711")
	k.advanceClock(59*time.Minute, first)
	second, token := k.use("orders.4711")
	if token <= before {
		t.Errorf("token %d after %d", token, before)
	}
	k.advanceClock(2*time.Minute, used)
	fixture.AwaitGone(t, admin, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: k.ns, Name: "orders.4712"}})
	if now := getLock(t, k.ns, "orders.4711"); now.UID != made.UID {
		t.Error("a lock that was used an hour and two minutes ago, and then two minutes ago, was removed")
	}
	k.advanceClock(time.Hour, second)
	fixture.AwaitGone(t, admin, made)
	if _, after := k.use("orders.4711"); after <= token {
		t.Errorf("token %d after %d", after, token)
	}
	getLock(t, k.ns, "orders") // also unused
}

// After a restore, an administrator raises the tokens.
func TestPerKey_NewKeyStartsAboveRaisedParent(t *testing.T) {
	t.Parallel()
	k := newPerKeyFixture(t, uncheckedNamespace(t), v1alpha1.DistLockSpec{}) // raised tokens are greater than versions
	_, first := k.use("orders.4711")
	raised := time.Now().UnixMilli()
	k.parent.Status.FencingToken = raised
	fixture.Must(t, admin.Status().Update(t.Context(), k.parent))
	_, token := k.use("orders.4712")
	if token <= raised || first >= raised {
		t.Errorf("token %d, and %d after %d", first, token, raised)
	}
	job, last := k.use("orders.4712")
	k.advanceClock(time.Hour, job)
	fixture.AwaitGone(t, admin, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: k.ns, Name: "orders.4712"}})
	if _, again := k.use("orders.4712"); again <= last {
		t.Errorf("token %d after %d", again, last)
	}
}

// A per-key lock with run-once records is not deleted.
func TestPerKey_KeptWithRunOnceRecords(t *testing.T) {
	t.Parallel()
	k := newPerKeyFixture(t, namespace(t), v1alpha1.DistLockSpec{Remember: 5})
	job, _ := k.use("orders.4711", withRequest(v1alpha1.OnceAnnotation, "invoice"))
	before := getLock(t, k.ns, "orders.4711")
	other, _ := k.use("orders.4712")
	k.advanceClock(time.Hour, job)
	k.advanceClock(0, other)
	fixture.AwaitGone(t, admin, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: k.ns, Name: "orders.4712"}})
	if now := reconcileAndGet(t, k.ns, "orders.4711"); now.UID != before.UID || len(now.Status.Done) != 1 {
		t.Errorf("the lock is %+v", now)
	}
}

// The lock is acquired just before the controller's deletion arrives.
func TestPerKey_UseRacesDeletion(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	k := &perKeyFixture{T: t, ns: ns, clock: clocktesting.NewFakePassiveClock(time.Now())}
	c := startController(t, ns, func(s *settings) { s.clock = k.clock })
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	job, _ := k.use("orders.4711")
	reached, unblock := c.block(writes("DELETE", "/distlocks/"))
	defer unblock()
	deleted := c.responseCodes(writes("DELETE", "/distlocks/"))
	k.advanceClock(time.Hour, job)
	<-reached
	user := &holder{ns: ns, lock: "orders.4711", lease: 15}
	user.removeHold(t)
	unblock()
	if code := <-deleted; code != 409 {
		t.Errorf("the deletion got status %d", code)
	}
	fixture.Must(t, user.renew(t.Context()))
}

// Many claims for a new key are granted one at a time.
func TestPerKey_ManyClaimsForNewKey(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	var all sync.WaitGroup
	for i := range 6 {
		all.Go(func() {
			if err := admin.Create(t.Context(), &v1alpha1.LockClaim{
				ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: fmt.Sprint("claim-", i)}, Spec: v1alpha1.LockClaimSpec{LockName: "orders.4711"},
			}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	for range 6 {
		l := untilLock(t, ns, "orders.4711", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
		claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: l.Status.Holders[0].Ref.Name}}
		fixture.Must(t, admin.Delete(t.Context(), untilClaim(t, claim, v1alpha1.ReasonGranted)))
		untilLock(t, ns, "orders.4711", "released", func(now *v1alpha1.DistLock) bool {
			return len(now.Status.Holders) == 0 || now.Status.Holders[0].Owner != l.Status.Holders[0].Owner
		})
	}
	untilFree(t, ns, "orders.4711")
}

// The policies allow the controller to create and delete only per-key locks.
func TestPerKey_ControllerCannotManageOtherLocks(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	account, err := client.New(controllerConfig, client.Options{Scheme: admin.Scheme()})
	fixture.Must(t, err)
	ledger := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	for what, err := range map[string]error{
		"create": account.Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "orders.4711"}}),
		"delete": account.Delete(t.Context(), ledger),
	} {
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "distlock-guard-keys") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// A cluster's own policy gives each key a default, on creation and on each update. The key keeps that value and its owner, is
// granted, and follows its parent.
func TestPerKey_PolicySetsDefault(t *testing.T) {
	t.Parallel()
	env.RequireMutatingPolicies(t, controlPlane.Cluster)
	ns := namespace(t)
	const manifests = `
{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicy, metadata: {name: %[1]s}, spec: {
  reinvocationPolicy: Never,
  matchConstraints: {
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}},
    resourceRules: [{apiGroups: [distlock.dev], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [distlocks]}]},
  matchConditions: [{name: is-key, expression: "object.metadata.name.contains('.')"}],
  mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/spec/maxHoldSeconds', value: 86400}]"}}]}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicyBinding, metadata: {name: %[1]s}, spec: {policyName: %[1]s}}`
	for manifest := range strings.SplitSeq(fmt.Sprintf(manifests, ns), "---") {
		o := &unstructured.Unstructured{}
		fixture.Must(t, yaml.Unmarshal([]byte(manifest), o))
		fixture.Must(t, admin.Create(t.Context(), o))
	}
	fixture.Until(t, "the policy is in effect", func() bool {
		probe := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "probe.1"}}
		return admin.Create(t.Context(), probe, client.DryRunAll) == nil && probe.Spec.MaxHoldSeconds != nil
	})
	startController(t, ns)
	parent := lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true, Capacity: new(int32(1))})
	untilClaim(t, claimOn(t, ns, "first", "orders.1", nil), v1alpha1.ReasonGranted)
	fixture.Must(t, admin.Patch(t.Context(), parent, client.RawPatch(types.MergePatchType, []byte(`{"spec": {"capacity": 2}}`))))
	untilClaim(t, claimOn(t, ns, "second", "orders.1", nil), v1alpha1.ReasonGranted)
	if key := getLock(t, ns, "orders.1"); protocol.ParentRef(key) == nil || key.Spec.MaxHoldSeconds == nil {
		t.Errorf("the key has the owners %+v and the spec %+v", key.OwnerReferences, key.Spec)
	}
}
