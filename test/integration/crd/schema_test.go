package crd

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// object returns an object as a user would write it.
func object(kind string, spec map[string]any) *unstructured.Unstructured {
	u := &unstructured.Unstructured{Object: map[string]any{"spec": runtime.DeepCopyJSONValue(spec)}}
	u.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind(kind))
	u.SetNamespace("default")
	u.SetName(fmt.Sprintf("%s-%d", strings.ToLower(kind), locks.Add(1)))
	return u
}

type spec = map[string]any

// An invalid spec is rejected with a message that names the field.
func TestSchema_InvalidSpec(t *testing.T) {
	long := strings.Repeat("x", 254)
	for _, c := range []struct {
		kind string
		spec spec
		want string // a part of the message; empty: the object is accepted
	}{
		{"DistLock", spec{}, ""},
		{"DistLock", spec{"leaseDurationSeconds": int64(2)}, "spec.leaseDurationSeconds: Invalid value: 2"},
		{"DistLock", spec{"leaseDurationSeconds": int64(3)}, ""},
		{"DistLock", spec{"leaseDurationSeconds": int64(3600)}, ""},
		{"DistLock", spec{"leaseDurationSeconds": int64(3601)}, "spec.leaseDurationSeconds: Invalid value: 3601"},
		{"DistLock", spec{"leaseDurationSeconds": "15s"}, "spec.leaseDurationSeconds: Invalid value"},
		{"DistLock", spec{"capacity": int64(0)}, "spec.capacity: Invalid value: 0"},
		{"DistLock", spec{"capacity": int64(1)}, ""},
		{"DistLock", spec{"capacity": int64(1000000)}, ""},
		{"DistLock", spec{"capacity": int64(1000001)}, "spec.capacity: Invalid value: 1000001"},
		{"DistLock", spec{"minHoldSeconds": int64(-1)}, "spec.minHoldSeconds: Invalid value: -1"},
		{"DistLock", spec{"minHoldSeconds": int64(3600)}, ""},
		{"DistLock", spec{"minHoldSeconds": int64(86401)}, "spec.minHoldSeconds: Invalid value: 86401"},
		{"DistLock", spec{"maxHoldSeconds": int64(0)}, "spec.maxHoldSeconds: Invalid value: 0"},
		{"DistLock", spec{"maxHoldSeconds": int64(2592000)}, ""},
		{"DistLock", spec{"maxHoldSeconds": int64(2592001)}, "spec.maxHoldSeconds: Invalid value: 2592001"},
		{"DistLock", spec{"lockDelaySeconds": int64(-1)}, "spec.lockDelaySeconds: Invalid value: -1"},
		{"DistLock", spec{"lockDelaySeconds": int64(3600)}, ""},
		{"DistLock", spec{"lockDelaySeconds": int64(3601)}, "spec.lockDelaySeconds: Invalid value: 3601"},

		{"DistLock", spec{"capacity": int64(0)}, "run kubectl distlock pause"},

		{"DistLock", spec{"slots": []any{"phone-a", "Phone_B.2"}}, ""},
		{"DistLock", spec{"slots": []any{}}, "spec.slots: Invalid value"},
		{"DistLock", spec{"slots": []any{"a", "a"}}, `spec.slots[1]: Duplicate value: "a"`},
		{"DistLock", spec{"slots": []any{"a,b"}}, `spec.slots[0]: Invalid value: "a,b"`},
		{"DistLock", spec{"slots": []any{"a"}, "capacity": int64(1)}, "spec.capacity cannot be combined with spec.slots, whose length is the capacity: remove spec.capacity"},
		{"LockClaim", spec{}, "spec.lockName: Required value"},
		{"LockClaim", spec{"lockName": "l"}, ""},
		{"LockClaim", spec{"lockName": ""}, "spec.lockName: Invalid value"},
		{"LockClaim", spec{"lockName": long}, "spec.lockName: each lock name must have at most 253"},
		{"LockClaim", spec{"lockName": "l", "mode": "Shared", "permits": int64(1000000)}, ""},
		{"LockClaim", spec{"lockName": "l", "mode": "shared"}, `spec.mode: Unsupported value: "shared": supported values: "Exclusive", "Shared"`},
		{"LockClaim", spec{"lockName": "l", "permits": int64(2)}, ""},
		{"LockClaim", spec{"lockName": "l", "permits": int64(0)}, "spec.permits: Invalid value: 0"},
		{"LockClaim", spec{"lockName": "l", "permits": int64(1000001)}, "spec.permits: Invalid value: 1000001"},
		{"LockClaim", spec{"lockName": "l", "mode": "Exclusive", "permits": int64(1)}, ""},
		{"LockClaim", spec{"lockName": "l", "mode": "Exclusive", "permits": int64(2)}, "spec.permits requires mode Shared"},
		{"LockClaim", spec{"lockName": "a,b.c,d"}, ""},
		{"LockClaim", spec{"lockName": "a,b,c,d,e,f,g,h"}, ""},
		{"LockClaim", spec{"lockName": "a,b,c,d,e,f,g,h,i"}, "spec.lockName must name at most 8 locks"},
		{"LockClaim", spec{"lockName": "shared/a.b"}, ""},
		{"LockClaim", spec{"lockName": "shared/a,b"}, "a lock in another namespace cannot be combined with other locks"},
		{"LockClaim", spec{"lockName": "shared/a", "leaseDurationSeconds": int64(15)}, "a lock in another namespace cannot be combined with other locks or spec.leaseDurationSeconds"},
		{"DistLock", spec{"allowedNamespaces": []any{"team-a"}}, ""},
		{"DistLock", spec{"allowedNamespaces": []any{"*"}}, "requires spec.capacity"},
		{"DistLock", spec{"allowedNamespaces": []any{"*"}, "capacity": int64(2)}, ""},
		{"DistLock", spec{"allowedNamespaces": []any{"*"}, "capacity": int64(2), "perKey": false}, ""},
		{"DistLock", spec{"allowedNamespaces": []any{"*"}, "capacity": int64(2), "perKey": true}, "list the namespaces"},
		{"DistLock", spec{"allowedNamespaces": []any{"*"}, "capacity": int64(2), "remember": int64(1)}, "list the namespaces"},
		{"DistLock", spec{"allowedNamespaces": []any{"*"}, "capacity": int64(2), "hub": map[string]any{"name": "main"}}, "list the namespaces"},
		{"DistLock", spec{"allowedNamespaces": []any{"*"}, "slots": []any{"a"}}, "list the namespaces"},
		{"DistLock", spec{"allowedNamespaces": []any{"team-*"}, "capacity": int64(2)}, `Invalid value: "team-*"`},
		{"LockClaim", spec{"lockName": "a, b"}, "spec.lockName: Invalid value"},
		{"LockClaim", spec{"lockName": "a,b,a"}, "spec.lockName must name each lock once"},
		{"LockClaim", spec{"lockName": "a,b", "permits": int64(1)}, "spec.permits is not supported with multiple locks"},
		{"LockClaim", spec{"lockName": "l", "ifHeld": "Skip"}, ""},
		{"LockClaim", spec{"lockName": "l", "ifHeld": "skip"}, `spec.ifHeld: Unsupported value: "skip": supported values: "Wait", "Skip"`},
		{"LockClaim", spec{"lockName": "l", "ifHeld": "Wait", "waitTimeoutSeconds": int64(2592000)}, ""},
		{"LockClaim", spec{"lockName": "l", "waitTimeoutSeconds": int64(0)}, "spec.waitTimeoutSeconds: Invalid value: 0"},
		{"LockClaim", spec{"lockName": "l", "ifHeld": "Skip", "waitTimeoutSeconds": int64(1)}, "remove one of them"},
		{"LockClaim", spec{"lockName": "l", "leaseDurationSeconds": int64(15), "waitTimeoutSeconds": int64(1)}, "cannot be combined with spec.leaseDurationSeconds"},
		{"LockClaim", spec{"lockName": "l", "leaseDurationSeconds": int64(2)}, "spec.leaseDurationSeconds: Invalid value: 2"},
		{"LockClaim", spec{"lockName": "l", "leaseDurationSeconds": int64(3600)}, ""},
		{"LockClaim", spec{"lockName": "l", "leaseDurationSeconds": int64(3601)}, "spec.leaseDurationSeconds: Invalid value: 3601"},
	} {
		err := admin.Create(t.Context(), object(c.kind, c.spec), client.DryRunAll)
		switch {
		case c.want == "" && err != nil:
			t.Errorf("%s %v: %v", c.kind, c.spec, err)
		case c.want != "" && (!apierrors.IsInvalid(err) || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s %v: error %v, want %q in it", c.kind, c.spec, err, c.want)
		}
	}
}

// A lock without a spec has the default lease.
func TestSchema_DefaultLease(t *testing.T) {
	u := object("DistLock", nil)
	delete(u.Object, "spec")
	fixture.Must(t, admin.Create(t.Context(), u, client.DryRunAll))
	if got, _, err := unstructured.NestedInt64(u.Object, "spec", "leaseDurationSeconds"); err != nil || got != v1alpha1.DefaultLeaseSeconds {
		t.Errorf("%d seconds, error %v", got, err)
	}
}

// holdSeconds can only grow, and no other field can change with it. The rule lists those fields, so a new one must be added.
func TestSchema_ClaimHoldSecondsGrows(t *testing.T) {
	claim := object("LockClaim", spec{"lockName": "l", "holdSeconds": int64(600)})
	fixture.Must(t, admin.Create(t.Context(), claim))
	patch := func(fields string) error {
		return admin.Patch(t.Context(), claim.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(`{"spec":{`+fields+`}}`)))
	}
	wantRejected := func(fields string) {
		t.Helper()
		if err := patch(fields); !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), "spec is immutable") {
			t.Errorf("%s: error %v", fields, err)
		}
	}
	others := []string{
		`"lockName":"other"`, `"mode":"Shared"`, `"permits":1`, `"leaseDurationSeconds":15`, `"aheadSeconds":0`,
		`"ifHeld":"Skip"`, `"waitTimeoutSeconds":1`, `"once":"a"`, `"renewSeconds":60`, `"client":"a"`,
	}
	if want := reflect.TypeFor[v1alpha1.LockClaimSpec]().NumField() - 1; len(others) != want {
		t.Errorf("the test changes %d of the %d other fields", len(others), want)
	}
	for _, other := range others {
		wantRejected(`"holdSeconds":601,` + other)
	}
	wantRejected(`"holdSeconds":599`)
	wantRejected(`"holdSeconds":null`)
	fixture.Must(t, patch(`"holdSeconds":601`))
}

// The spec of a LockClaim without holdSeconds is immutable.
func TestSchema_ClaimSpecImmutable(t *testing.T) {
	claim := object("LockClaim", spec{"lockName": "l", "mode": "Shared"})
	fixture.Must(t, admin.Create(t.Context(), claim))
	for _, patch := range []string{
		`{"spec":{"lockName":"other"}}`, `{"spec":{"mode":"Exclusive"}}`, `{"spec":{"mode":null}}`,
		`{"spec":{"permits":1}}`, `{"spec":{"leaseDurationSeconds":15}}`,
	} {
		err := admin.Patch(t.Context(), claim.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(patch)))
		if !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), "releases the lock") {
			t.Errorf("%s: error %v", patch, err)
		}
	}
	longer := client.RawPatch(types.MergePatchType, []byte(`{"spec":{"holdSeconds":60}}`))
	if err := admin.Patch(t.Context(), claim.DeepCopy(), longer); err == nil || !strings.Contains(err.Error(), v1alpha1.HoldForAnnotation) {
		t.Errorf("holdSeconds: error %v, want the annotation that extends a hold", err)
	}
	if err := admin.Patch(t.Context(), claim, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"labels":{"a":"b"}}}`))); err != nil {
		t.Errorf("a label: %v", err)
	}
}

func heldLock(t *testing.T) *v1alpha1.DistLock {
	l, err := newLock(t.Context(), v1alpha1.DistLockSpec{})
	fixture.Must(t, err)
	if rules, err := write(t.Context(), l, status(7, exclusiveHold("a", 7))); err != nil || rules != nil {
		t.Fatal(err, rules)
	}
	return l
}

// The rule is on the root of the schema. Below status, it would not run when the whole status is removed.
func TestSchema_HeldStatusCannotBeRemoved(t *testing.T) {
	l := heldLock(t)
	for _, patch := range []string{
		`[{"op":"remove","path":"/status"}]`,
		`[{"op":"replace","path":"/status","value":{}}]`,
		`[{"op":"remove","path":"/status/fencingToken"}]`,
	} {
		err := admin.Status().Patch(t.Context(), l.DeepCopy(), client.RawPatch(types.JSONPatchType, []byte(patch)))
		if rules, other := violatedRules(err); other != nil || len(rules) != 1 || rules[0] != protocol.ErrTokenDecreased.Error() {
			t.Errorf("%s breaks %q, error %v", patch, rules, other)
		}
	}
	bare := &v1alpha1.DistLock{ObjectMeta: l.ObjectMeta, Spec: l.Spec}
	if rules, err := violatedRules(admin.Status().Update(t.Context(), bare)); err != nil || len(rules) != 1 || rules[0] != protocol.ErrTokenDecreased.Error() {
		t.Errorf("an update without a status breaks %q, error %v", rules, err)
	}
}

// A status in a manifest is ignored.
func TestSchema_SpecWriteKeepsHolders(t *testing.T) {
	l := heldLock(t)
	bare := &v1alpha1.DistLock{ObjectMeta: l.ObjectMeta, Spec: v1alpha1.DistLockSpec{Capacity: new(int32(4)), LeaseDurationSeconds: 30}}
	bare.Status = status(99, exclusiveHold("thief", 99))
	fixture.Must(t, admin.Update(t.Context(), bare))
	var got v1alpha1.DistLock
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(l), &got))
	if *got.Spec.Capacity != 4 || got.Status.FencingToken != 7 || len(got.Status.Holders) != 1 || got.Status.Holders[0].Owner != "a" {
		t.Errorf("%+v", got.Status)
	}
}

// A lock is created without any hold.
func TestSchema_CreatedWithoutHolds(t *testing.T) {
	l := &v1alpha1.DistLock{Status: status(99, exclusiveHold("thief", 99))}
	l.Namespace, l.Name = "default", fmt.Sprintf("thief-%d", locks.Add(1))
	fixture.Must(t, admin.Create(t.Context(), l))
	if l.Status.FencingToken != 0 || len(l.Status.Holders) != 0 {
		t.Errorf("%+v", l.Status)
	}
}

// A status that exceeds its bounds is rejected.
func TestSchema_StatusBounds(t *testing.T) {
	l := heldLock(t)
	with := func(change func(*v1alpha1.DistLockStatus)) v1alpha1.DistLockStatus {
		st := *l.Status.DeepCopy()
		change(&st)
		return st
	}
	for name, c := range map[string]struct {
		status v1alpha1.DistLockStatus
		want   string
	}{
		"an owner that holds twice":  {status(8, sharedHold("a", 8), sharedHold("a", 8)), "status.holders[1]: Duplicate value"},
		"33 waiters":                 {with(func(st *v1alpha1.DistLockStatus) { st.Queue = make([]v1alpha1.Waiter, 33) }), "status.queue: Too many: 33: must have at most 32 items"},
		"a waiter without an owner":  {with(func(st *v1alpha1.DistLockStatus) { st.Queue = []v1alpha1.Waiter{{Mode: v1alpha1.Shared, Permits: 1}} }), "status.queue[0].owner: Invalid value"},
		"a hold without a token":     {status(8, exclusiveHold("a", 0)), "status.holders[0].fencingToken: Invalid value: 0"},
		"a hold without a mode":      {with(func(st *v1alpha1.DistLockStatus) { st.Holders[0].Mode = "" }), "status.holders[0].mode: Unsupported value"},
		"a hold of no permits":       {status(8, sharedHold("a", 8, permits(0))), "status.holders[0].permits: Invalid value: 0"},
		"a hold of negative permits": {status(8, sharedHold("a", 8), sharedHold("b", 8, permits(-1))), "status.holders[1].permits: Invalid value: -1"},
		"a lease of 2 s":             {with(func(st *v1alpha1.DistLockStatus) { st.Holders[0].LeaseDurationSeconds = new(int32(2)) }), "status.holders[0].leaseDurationSeconds: Invalid value: 2"},
		"an owner of 321 characters": {status(8, exclusiveHold(strings.Repeat("x", 321), 8)), "status.holders[0].owner: Too long"},
		"closed for more than a day": {with(func(st *v1alpha1.DistLockStatus) { st.ClosedSeconds = 86401 }), "status.closedSeconds: Invalid value: 86401"},
		"fewer than none wait":       {with(func(st *v1alpha1.DistLockStatus) { st.Waiting = -1 }), "status.waiting: Invalid value: -1"},
	} {
		next := l.DeepCopy()
		next.Status = c.status
		if err := admin.Status().Update(t.Context(), next, client.DryRunAll); !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want %q in it", name, err, c.want)
		}
	}
}
