package policy

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// caller is a pod, or a service account outside of one, that may hold locks.
type caller struct {
	client.Client
	config *rest.Config
	pod    *corev1.Pod
}

func guardedNamespace(t *testing.T) string {
	t.Helper()
	ns := &corev1.Namespace{}
	ns.GenerateName, ns.Labels = "guarded-", map[string]string{v1alpha1.GuardHoldsLabel: "true"}
	fixture.Must(t, admin.Create(t.Context(), ns))
	return ns.Name
}

// newCaller returns a caller whose service account has the given ClusterRoles in its namespace. If the caller has a
// name, its token is bound to a pod of that name, which never runs.
func newCaller(t *testing.T, namespace, name string, roles ...string) *caller {
	t.Helper()
	installRoles(t)
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, GenerateName: "caller-"}}
	fixture.Must(t, admin.Create(t.Context(), account))
	for _, role := range slices.Backward(roles) { // they take effect in this order, and the first of the roles is waited for
		fixture.Must(t, admin.Create(t.Context(), &rbacv1.RoleBinding{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, GenerateName: "caller-"},
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: namespace, Name: account.Name}},
		}))
	}
	c, request := &caller{pod: &corev1.Pod{}}, &authenticationv1.TokenRequest{}
	if name != "" {
		c.pod.Namespace, c.pod.Name = namespace, name
		c.pod.Spec = corev1.PodSpec{
			ServiceAccountName: account.Name, SchedulerName: "none",
			Containers: []corev1.Container{{Name: "main", Image: "example.com/main"}},
		}
		fixture.Must(t, fixture.Retry(t.Context(), func(ctx context.Context) error { return client.IgnoreAlreadyExists(admin.Create(ctx, c.pod)) }))
		request.Spec.BoundObjectRef = &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: name, UID: c.pod.UID}
	}
	fixture.Must(t, admin.SubResource("token").Create(t.Context(), account, request))
	c.config = rest.AnonymousClientConfig(adminConfig)
	c.config.BearerToken = request.Status.Token
	var err error
	c.Client, err = client.New(c.config, client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	fixture.Must(t, fixture.Retry(t.Context(), func(ctx context.Context) error {
		return c.List(ctx, &v1alpha1.LockClaimList{}, client.InNamespace(namespace))
	}))
	return c
}

func installRoles(t *testing.T) {
	t.Helper()
	roles, err := manifests("../../../config/rbac/users.yaml")
	fixture.Must(t, err)
	for _, role := range roles {
		fixture.Must(t, admin.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(role), client.FieldOwner("policy-tests")))
	}
}

// Roles of callers.
const (
	holder       = "distlock-holder-role"
	overseerRole = "distlock-overseer-role"
)

func (c *caller) ref() *v1alpha1.ObjectRef {
	return &v1alpha1.ObjectRef{APIVersion: "v1", Kind: "Pod", Name: c.pod.Name, UID: c.pod.UID}
}

// owner is the owner of a hold that package lock takes without waiting.
func (c *caller) owner() string { return "pod/" + c.pod.Name + "/" + string(c.pod.UID) + "/1" }

func (c *caller) request(mode v1alpha1.Mode) v1alpha1.Waiter {
	return v1alpha1.Waiter{Owner: c.owner(), Mode: mode, Permits: 1, LeaseDurationSeconds: new(int32(15)), Ref: c.ref()}
}

// claim returns the queue entry for one of the caller's claims.
func (c *caller) claim(name string, mode v1alpha1.Mode) v1alpha1.Waiter {
	uid := types.UID("uid-of-" + name)
	return v1alpha1.Waiter{
		Owner: protocol.ClaimOwner(uid), Mode: mode, Permits: 1, LeaseDurationSeconds: new(int32(15)),
		Client: string(c.pod.UID) + "1", Ref: protocol.ClaimRef(name+"-"+string(c.pod.UID), uid),
	}
}

// stored returns a lock with the given spec, holders and waiters.
func stored(t *testing.T, namespace string, spec v1alpha1.DistLockSpec, holders, queue []v1alpha1.Waiter) *v1alpha1.DistLock {
	t.Helper()
	lock := &v1alpha1.DistLock{Spec: spec}
	lock.Namespace, lock.GenerateName = namespace, "lock-"
	fixture.Must(t, admin.Create(t.Context(), lock))
	state, err := protocol.StateOf(lock)
	fixture.Must(t, err)
	for _, r := range holders {
		state, err = state.Grant(r, time.Now())
		fixture.Must(t, err)
	}
	lock.Status = state.Status
	lock.Status.Queue, lock.Status.Waiting = queue, int32(len(queue))
	fixture.Must(t, admin.Status().Update(t.Context(), lock))
	return lock
}

// write is one update of a lock's status.
type write func(*v1alpha1.DistLock)

// try sends a caller's status write as a dry run.
func try(t *testing.T, c client.Client, lock *v1alpha1.DistLock, f write) error {
	t.Helper()
	lock = lock.DeepCopy()
	f(lock)
	return c.Status().Update(t.Context(), lock, client.DryRunAll)
}

// writeOf returns the write that a protocol transition makes.
func writeOf(t *testing.T, f func(protocol.State) (protocol.State, error)) write {
	t.Helper()
	return func(l *v1alpha1.DistLock) {
		s, err := protocol.StateOf(l)
		fixture.Must(t, err)
		s, err = f(s)
		fixture.Must(t, err)
		l.Status = s.Status
	}
}

const (
	holdersRule       = "status.holders: in this namespace, only the holder's pod can release"
	grantRule         = "status.holders: in this namespace, a pod can grant a lock only to itself"
	orderRule         = "status.holders: earlier waiters in status.queue must be granted first"
	queueRule         = "status.queue: other waiters can be removed only"
	tokenRule         = "status.fencingToken: must be the next token"
	startCooldownRule = "status.closedSeconds: a cooldown can start only"
	inCooldownRule    = "status.holders: the lock is in cooldown"
	doneRule          = "status.done: work can be recorded only"
	slotsRule         = "status.slots: other holders' slots must not change"
	clientRule        = "status.lastClient: must be"
	refRule           = "status.holders: the ref of a hold cannot be changed"
)

func release(c *caller, l *v1alpha1.DistLock) func(protocol.State) (protocol.State, error) {
	return func(s protocol.State) (protocol.State, error) {
		return s.Release(c.owner(), l.Status.FencingToken, 0, time.Now())
	}
}

// Only the holder can end its hold.
func TestGuardHolds_OnlyHolderEndsHold(t *testing.T) {
	ns := guardedNamespace(t)
	me, other, third := newCaller(t, ns, "me", holder), newCaller(t, ns, "other", holder), newCaller(t, ns, "third", holder)
	overseer := newCaller(t, ns, "overseer", holder, overseerRole)
	shared, exclusive := v1alpha1.Shared, v1alpha1.Exclusive
	spec := v1alpha1.DistLockSpec{Capacity: new(int32(3)), MinHoldSeconds: 5, LockDelaySeconds: 3, Remember: 2}
	// Both callers hold the lock. A third caller and the first one are waiting for Exclusive holds.
	held := stored(t, ns, spec, []v1alpha1.Waiter{other.request(shared), me.request(shared)},
		[]v1alpha1.Waiter{third.claim("a", exclusive), me.claim("b", exclusive), third.claim("c", shared)})
	theirs := stored(t, ns, spec, []v1alpha1.Waiter{other.request(exclusive)}, nil)
	mine := stored(t, ns, v1alpha1.DistLockSpec{Remember: 2}, []v1alpha1.Waiter{me.request(exclusive)},
		[]v1alpha1.Waiter{third.claim("a", exclusive), third.claim("c", exclusive)})
	free := stored(t, ns, v1alpha1.DistLockSpec{}, nil, nil)
	greedy := third.claim("a", shared)
	greedy.Permits = 4
	many := stored(t, ns, v1alpha1.DistLockSpec{Capacity: new(int32(3))}, []v1alpha1.Waiter{me.request(exclusive)},
		[]v1alpha1.Waiter{greedy, third.claim("b", shared)})
	closed := stored(t, ns, spec, nil, nil)
	closed.Status.ClosedSeconds = 5
	fixture.Must(t, admin.Status().Update(t.Context(), closed))
	grant := func(r v1alpha1.Waiter) func(protocol.State) (protocol.State, error) {
		return func(s protocol.State) (protocol.State, error) { return s.Grant(r, time.Now()) }
	}
	for _, r := range []struct {
		name string
		lock *v1alpha1.DistLock
		do   write
		want string
	}{
		{"ends another's hold", theirs, func(l *v1alpha1.DistLock) { l.Status.Holders = nil }, holdersRule},
		{"ends one of two", held, func(l *v1alpha1.DistLock) { l.Status.Holders = l.Status.Holders[1:] }, holdersRule},
		{"renews another's hold", theirs, writeOf(t, func(s protocol.State) (protocol.State, error) {
			return s.Renew(other.owner(), theirs.Status.FencingToken, time.Now().Add(time.Hour))
		}), holdersRule},
		{"revokes another's hold", held, writeOf(t, func(s protocol.State) (protocol.State, error) { return s.Revoke(other.owner(), time.Now()) }), holdersRule},
		{"takes another's hold over", theirs, writeOf(t, func(s protocol.State) (protocol.State, error) {
			s.Status.Holders = nil
			return s.Grant(me.request(exclusive), time.Now())
		}), holdersRule},
		{"takes over another's hold", theirs, func(l *v1alpha1.DistLock) { l.Status.Holders[0].Ref = me.ref() }, holdersRule},
		{"transfers its hold to another owner", held, func(l *v1alpha1.DistLock) { l.Status.Holders[1].Ref = other.ref() }, refRule},
		{"grants the lock to an owner that is not waiting", free, writeOf(t, grant(other.request(exclusive))), grantRule},
		{"takes a lock under the name of a claim", free, writeOf(t, grant(v1alpha1.Waiter{Owner: "claim/x", Mode: exclusive, Permits: 1, Ref: me.ref()})), grantRule},
		{"grants a waiter a revoked hold", mine, func(l *v1alpha1.DistLock) {
			writeOf(t, release(me, l))(l)
			l.Status.Holders[0].RevokeTime = new(metav1.NowMicro())
		}, grantRule},
		{"grants a waiter another lease", mine, func(l *v1alpha1.DistLock) {
			writeOf(t, release(me, l))(l)
			l.Status.Holders[0].LeaseDurationSeconds = new(int32(3600))
		}, grantRule},
		{"overtakes the waiters", mine, func(l *v1alpha1.DistLock) {
			queue := l.Status.Queue
			l.Status.Holders, l.Status.Queue = nil, nil
			writeOf(t, grant(v1alpha1.Waiter{Owner: me.owner() + "2", Mode: exclusive, Permits: 1, Ref: me.ref()}))(l)
			l.Status.Queue = queue
		}, orderRule},
		{"lets the second go before the first", mine, func(l *v1alpha1.DistLock) {
			l.Status.Holders = nil
			writeOf(t, grant(l.Status.Queue[1]))(l)
		}, orderRule},
		{"takes another off the queue", held, writeOf(t, func(s protocol.State) (protocol.State, error) { return s.Leave(third.claim("a", shared).Owner), nil }), queueRule},
		{"changes the order of the queue", held, func(l *v1alpha1.DistLock) { slices.Reverse(l.Status.Queue) }, queueRule},
		{"joins the queue by itself", held, func(l *v1alpha1.DistLock) { l.Status.Queue = append(l.Status.Queue, me.claim("d", shared)) }, queueRule},
		{"uses up the tokens", held, func(l *v1alpha1.DistLock) { l.Status.FencingToken = v1alpha1.MaxToken }, tokenRule},
		{"closes the lock of another", theirs, func(l *v1alpha1.DistLock) { l.Status.ClosedSeconds = 5 }, startCooldownRule},
		{"closes the lock for too long", held, func(l *v1alpha1.DistLock) {
			writeOf(t, release(me, l))(l)
			l.Status.ClosedSeconds = 6
		}, startCooldownRule},
		{"opens a closed lock", closed, func(l *v1alpha1.DistLock) { l.Status.ClosedSeconds = 0 }, startCooldownRule},
		{"takes a closed lock", closed, func(l *v1alpha1.DistLock) {
			l.Status.ClosedSeconds = 0
			writeOf(t, grant(me.request(shared)))(l)
			l.Status.ClosedSeconds = 5
		}, inCooldownRule},
		{"marks work as done without releasing", held, func(l *v1alpha1.DistLock) { l.Status.Done = []string{"w"} }, doneRule},
		{"marks more than its own work as done", mine, func(l *v1alpha1.DistLock) {
			writeOf(t, release(me, l))(l)
			l.Status.Done = []string{"w", "v"}
		}, doneRule},
		{"names another's client", free, writeOf(t, grant(v1alpha1.Waiter{
			Owner: me.owner(), Mode: exclusive, Permits: 1, Ref: me.ref(), Client: third.claim("a", shared).Client,
		})), clientRule},

		{"renews its own", held, writeOf(t, func(s protocol.State) (protocol.State, error) {
			return s.Renew(me.owner(), held.Status.FencingToken, time.Now().Add(time.Hour))
		}), ""},
		{"revokes its own", held, writeOf(t, func(s protocol.State) (protocol.State, error) { return s.Revoke(me.owner(), time.Now()) }), ""},
		{"releases early, and closes the lock", held, writeOf(t, release(me, held)), ""},
		{"releases, and hands over to the queue", mine, writeOf(t, release(me, mine)), ""},
		{"marks its work as done in the release", mine, writeOf(t, func(s protocol.State) (protocol.State, error) {
			s, err := release(me, mine)(s)
			return s.Remember("w"), err
		}), ""},
		{"leaves the queue", held, writeOf(t, func(s protocol.State) (protocol.State, error) { return s.Leave(me.claim("b", shared).Owner), nil }), ""},
		{"takes a free lock", free, writeOf(t, grant(me.request(exclusive))), ""},
		{"takes a free lock as from another namespace", free, writeOf(t, grant(v1alpha1.Waiter{Owner: me.owner(), Mode: exclusive, Permits: 1})), ""},
		{"passes over a waiter for too many permits", many, writeOf(t, release(me, many)), ""},
	} {
		t.Run(r.name, func(t *testing.T) {
			expect(t, try(t, me, r.lock, r.do), r.want)
			expect(t, try(t, overseer, r.lock, r.do), "")
		})
	}
}

// A holder cannot change the slots of other holders.
func TestGuardHolds_RejectsChangingOthersSlots(t *testing.T) {
	ns := guardedNamespace(t)
	me, other := newCaller(t, ns, "me", holder), newCaller(t, ns, "other", holder)
	spec := v1alpha1.DistLockSpec{Slots: []string{"a", "b", "c"}}
	lock := stored(t, ns, spec, []v1alpha1.Waiter{other.request(v1alpha1.Shared), me.request(v1alpha1.Shared)}, nil)
	expect(t, try(t, me, lock, func(l *v1alpha1.DistLock) { l.Status.Slots[0].Name = "c" }), slotsRule)
	expect(t, try(t, me, lock, func(l *v1alpha1.DistLock) { l.Status.Slots[0].Owner = me.owner() }), slotsRule)
	another := me.request(v1alpha1.Shared)
	another.Owner += "2"
	expect(t, try(t, me, lock, func(l *v1alpha1.DistLock) {
		writeOf(t, func(s protocol.State) (protocol.State, error) { return s.Grant(another, time.Now()) })(l)
		l.Status.Slots[2].Name = "d"
	}), slotsRule)
	expect(t, try(t, me, lock, writeOf(t, func(s protocol.State) (protocol.State, error) { return s.Grant(another, time.Now()) })), "")
	expect(t, try(t, me, lock, writeOf(t, release(me, lock))), "")
}

// Nothing is rejected in a namespace without hold ownership.
func TestGuardHolds_OtherNamespaces(t *testing.T) {
	ns := newNamespace(t)
	me, other := newCaller(t, ns, "me", holder), newCaller(t, ns, "other", holder)
	lock := stored(t, ns, v1alpha1.DistLockSpec{}, []v1alpha1.Waiter{other.request(v1alpha1.Exclusive)}, nil)
	expect(t, try(t, me, lock, func(l *v1alpha1.DistLock) { l.Status.Holders = nil }), "")
	expect(t, me.Create(t.Context(), newClaim(ns, "any", nil)), "")
	expect(t, other.Delete(t.Context(), newClaim(ns, "any", nil)), "")
}

func newClaim(namespace, name string, lease *int32) *v1alpha1.LockClaim {
	return &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Spec:       v1alpha1.LockClaimSpec{LockName: "lock", LeaseDurationSeconds: lease},
	}
}

// A pod can create and delete only its own claims.
func TestGuardClaims_PodManagesOnlyOwnClaims(t *testing.T) {
	ns := guardedNamespace(t)
	me, other, person := newCaller(t, ns, "me", holder), newCaller(t, ns, "other", holder), newCaller(t, ns, "", holder)
	const nameRule, leaseRule = "metadata.name: in this namespace, a pod can change only its own LockClaims", "spec.leaseDurationSeconds: in this namespace"
	uid := string(me.pod.UID)
	expect(t, me.Create(t.Context(), newClaim(ns, "any", nil)), nameRule)
	expect(t, other.Create(t.Context(), newClaim(ns, "a-"+uid, nil)), nameRule)
	foreign := newClaim(ns, "a-"+uid, nil)
	foreign.Spec.Client = string(other.pod.UID) + "1"
	expect(t, me.Create(t.Context(), foreign), "spec.client: in this namespace")
	expect(t, me.Create(t.Context(), newClaim(ns, "a-"+uid, new(int32(15)))), "")
	expect(t, me.Create(t.Context(), newClaim(ns, "b-"+uid, nil)), "")
	expect(t, other.Delete(t.Context(), newClaim(ns, "a-"+uid, nil)), nameRule)
	expect(t, me.Delete(t.Context(), newClaim(ns, "a-"+uid, nil)), "")
	expect(t, person.Create(t.Context(), newClaim(ns, "any", new(int32(15)))), leaseRule)
	expect(t, person.Create(t.Context(), newClaim(ns, "any", nil)), "")
	expect(t, me.Delete(t.Context(), newClaim(ns, "any", nil)), nameRule)
	expect(t, person.Delete(t.Context(), newClaim(ns, "b-"+uid, nil)), "")
	expect(t, newCaller(t, ns, "overseer", holder, overseerRole).Create(t.Context(), newClaim(ns, "other", new(int32(15)))), "")
}

// Only a claim's pod or an overseer can state its release.
func TestGuardClaims_OnlyPodStatesRelease(t *testing.T) {
	ns := guardedNamespace(t)
	me, other, person := newCaller(t, ns, "me", holder), newCaller(t, ns, "other", holder), newCaller(t, ns, "", holder)
	claim := newClaim(ns, "a-"+string(me.pod.UID), new(int32(15)))
	fixture.Must(t, me.Create(t.Context(), claim))
	annotate := func(c *caller, key, value string) error {
		patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, key, value)
		return c.Patch(t.Context(), claim.DeepCopy(), client.RawPatch(types.MergePatchType, patch))
	}
	const releaseRule = "only the holder's pod can release a hold"
	expect(t, annotate(person, v1alpha1.ReleasedTokenAnnotation, "7"), releaseRule)
	expect(t, annotate(other, v1alpha1.ReleasedTokenAnnotation, "7"), "a pod can change only its own LockClaims")
	expect(t, annotate(me, v1alpha1.ReleasedTokenAnnotation, "7"), "")
	expect(t, annotate(person, v1alpha1.ReleasedTokenAnnotation, "8"), releaseRule)
	expect(t, annotate(person, "example.com/note", "unrelated"), "")
	expect(t, annotate(newCaller(t, ns, "", holder, overseerRole), v1alpha1.ReleasedTokenAnnotation, "8"), "")
}

// Outside a pod, no caller owns a hold.
func TestGuardHolds_CallerOutsidePodMustUseClaim(t *testing.T) {
	ns := guardedNamespace(t)
	person := newCaller(t, ns, "", holder)
	lock := stored(t, ns, v1alpha1.DistLockSpec{}, nil, nil)
	for _, ref := range []*v1alpha1.ObjectRef{nil, {APIVersion: "v1", Kind: "Pod", Name: "any"}} {
		r := v1alpha1.Waiter{Owner: "client/ada//1", Mode: v1alpha1.Exclusive, Permits: 1, LeaseDurationSeconds: new(int32(15)), Ref: ref}
		expect(t, try(t, person, lock, writeOf(t, func(s protocol.State) (protocol.State, error) { return s.Grant(r, time.Now()) })), grantRule)
	}
	claim := newClaim(ns, "manual", new(int32(15)))
	claim.Spec.LockName = lock.Name
	expect(t, person.Create(t.Context(), claim), "omit the field, as kubectl distlock acquire does")
	claim.Spec.LeaseDurationSeconds = nil
	fixture.Must(t, person.Create(t.Context(), claim))
	startController(t, ns)
	fixture.Until(t, "the claim is granted", func() bool {
		fixture.Must(t, person.Get(t.Context(), client.ObjectKeyFromObject(claim), claim))
		return claim.Status.FencingToken != 0
	})
}

// The API server rejects a write if the policy exceeds its cost budget, so use the largest possible lock.
func TestGuardHolds_MaximumHolders(t *testing.T) {
	ns := guardedNamespace(t)
	me, other := newCaller(t, ns, "me", holder), newCaller(t, ns, "other", holder)
	for name, owner := range map[string]*caller{"others": other, "its own": me} {
		t.Run(name, func(t *testing.T) {
			var names []string
			holders := []v1alpha1.Waiter{me.request(v1alpha1.Shared)}
			for i := range v1alpha1.MaxHolders {
				names = append(names, fmt.Sprint("slot-", i))
				r := owner.request(v1alpha1.Shared)
				r.Owner += fmt.Sprint("-", i)
				holders = append(holders, r)
			}
			queue := make([]v1alpha1.Waiter, 0, v1alpha1.MaxQueue)
			for i := range v1alpha1.MaxQueue {
				queue = append(queue, other.claim(fmt.Sprint(i), v1alpha1.Shared))
			}
			lock := stored(t, ns, v1alpha1.DistLockSpec{Slots: names, Remember: 100}, holders[:v1alpha1.MaxHolders], queue)
			for what, do := range map[string]write{
				"renews": writeOf(t, func(s protocol.State) (protocol.State, error) {
					return s.Renew(me.owner(), lock.Status.FencingToken, time.Now())
				}),
				"hands over": writeOf(t, release(me, lock)),
			} {
				if err := try(t, me, lock, do); err != nil {
					t.Errorf("%s: %v", what, err)
				}
			}
		})
	}
}
