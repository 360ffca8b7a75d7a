package protocol

import (
	"cmp"
	"errors"
	"reflect"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// storedKey returns a key of perKeyLock as the API server stores it.
func storedKey(parent ...func(*v1alpha1.DistLock)) *v1alpha1.DistLock {
	key := LockForKey(perKeyLock(parent...), "orders.1")
	key.Generation = 1
	key.ResourceVersion = "101"
	return key
}

// followed returns a key after the controller has stored its update, if it needs one.
func followed(t *testing.T, key, parent *v1alpha1.DistLock) *v1alpha1.DistLock {
	t.Helper()
	next := cmp.Or(FollowParent(key, parent), key)
	if !reflect.DeepEqual(next.Spec, key.Spec) {
		next.Generation++
	}
	if again := FollowParent(next, parent); again != nil {
		t.Errorf("a second update changes %+v to %+v", next, again)
	}
	return next
}

func withSpec(edit func(*v1alpha1.DistLockSpec)) func(*v1alpha1.DistLock) {
	return func(l *v1alpha1.DistLock) { edit(&l.Spec) }
}

func withCapacity(n int32) func(*v1alpha1.DistLock) {
	return func(l *v1alpha1.DistLock) { l.Spec.Capacity = &n }
}

// A key follows every field of the spec, including one that is added later.
func TestFollowParent_EveryField(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[v1alpha1.DistLockSpec]()) {
		if field.Name == "PerKey" {
			continue
		}
		parent := perKeyLock()
		value := reflect.ValueOf(&parent.Spec).Elem().FieldByIndex(field.Index)
		switch {
		case value.CanInt():
			value.SetInt(7)
		case value.Kind() == reflect.String:
			value.SetString("Fail")
		case value.Kind() == reflect.Slice:
			value.Set(reflect.ValueOf([]string{"a"}))
		default:
			value.Set(reflect.New(field.Type.Elem()))
		}
		want := parent.Spec
		want.PerKey = false
		if got := followed(t, storedKey(), parent).Spec; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", field.Name, got, want)
		}
	}
}

// Stored keys have this record, so another digest would make all their settings look edited.
func TestLockForKey_StoredRecord(t *testing.T) {
	if got, want := storedKey().Annotations[v1alpha1.InheritedSettingsAnnotation], "8fbd7afd,44136fa3,44136fa3"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A key keeps the settings that a user has edited or applied, with or without the metadata that the cache drops.
func TestFollowParent_OwnSettings(t *testing.T) {
	edit := func(change func(*v1alpha1.DistLockSpec)) func(*v1alpha1.DistLock) {
		return func(l *v1alpha1.DistLock) {
			change(&l.Spec)
			l.Generation++
		}
	}
	manage := func(manager string, operation metav1.ManagedFieldsOperationType, fields string) func(*v1alpha1.DistLock) {
		return func(l *v1alpha1.DistLock) {
			l.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: manager, Operation: operation, FieldsV1: metav1.NewFieldsV1(fields)}}
		}
	}
	apply := func(manifest string) func(*v1alpha1.DistLock) {
		return func(l *v1alpha1.DistLock) { setAnnotation(l, lastAppliedAnnotation, manifest) }
	}
	withoutRecord := func(l *v1alpha1.DistLock) { l.Annotations = nil }
	// createdAndEdited gives the fields that the controller still manages, and those that a user's edit has taken over.
	createdAndEdited := func(edited string) func(*v1alpha1.DistLock) {
		return func(l *v1alpha1.DistLock) {
			manage("manager", "Update", `{"f:metadata":{"f:ownerReferences":{}},"f:spec":{".":{},"f:leaseDurationSeconds":{}}}`)(l)
			l.ManagedFields = append(l.ManagedFields, metav1.ManagedFieldsEntry{Manager: "kubectl-edit", FieldsV1: metav1.NewFieldsV1(edited)})
		}
	}
	ownCapacity := edit(func(s *v1alpha1.DistLockSpec) { s.Capacity = new(int32(2)) })
	type changes = []func(*v1alpha1.DistLock)
	for name, c := range map[string]struct {
		changes changes
		keeps   string
	}{
		"untouched": {},
		"has followed a change": {changes: changes{func(l *v1alpha1.DistLock) {
			*l = *storedKey(withCapacity(9))
			l.Generation = 2
		}}},
		"edited capacity":        {changes: changes{ownCapacity}, keeps: "capacity"},
		"removed capacity":       {changes: changes{edit(func(s *v1alpha1.DistLockSpec) { s.Capacity = nil })}, keeps: "capacity"},
		"edited namespaces":      {changes: changes{edit(func(s *v1alpha1.DistLockSpec) { s.AllowedNamespaces = []string{"own"} })}, keeps: "namespaces"},
		"edited start timeout":   {changes: changes{edit(func(s *v1alpha1.DistLockSpec) { s.StartTimeoutSeconds = new(int32(0)) })}, keeps: "timeout"},
		"raised token":           {changes: changes{edit(func(s *v1alpha1.DistLockSpec) { s.MinFencingToken = 9 })}},
		"own hub":                {changes: changes{edit(func(s *v1alpha1.DistLockSpec) { s.Hub = &v1alpha1.Hub{Name: "own"} })}, keeps: "capacity"},
		"applied on the client":  {changes: changes{apply(`{"spec":{"capacity":4}}`)}, keeps: "capacity"},
		"applied on the server":  {changes: changes{manage("flux", "Apply", `{"f:spec":{"f:capacity":{}}}`)}, keeps: "capacity"},
		"applied namespaces":     {changes: changes{apply(`{"spec":{"allowedNamespaces":[]}}`)}, keeps: "namespaces"},
		"applied only a token":   {changes: changes{apply(`{"spec":{"minFencingToken":1}}`)}},
		"applied only metadata":  {changes: changes{manage("flux", "Apply", `{"f:metadata":{},"f:spec":{".":{}}}`)}},
		"malformed manifest":     {changes: changes{apply(`{"spec":`)}},
		"managed by its creator": {changes: changes{manage("manager", "Update", `{"f:spec":{"f:capacity":{}}}`)}},

		"no record":                      {changes: changes{withoutRecord}},
		"no record, differs from parent": {changes: changes{withoutRecord, withCapacity(9)}},
		"no record, updated like parent": {changes: changes{withoutRecord, edit(func(*v1alpha1.DistLockSpec) {})}},
		"no record, raised by the plugin": {changes: changes{withoutRecord, withCapacity(9), func(l *v1alpha1.DistLock) {
			l.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "manager"}, {Manager: pluginManager, Subresource: "status"}}
		}}},
		"no record, updated by its creator": {changes: changes{withoutRecord, ownCapacity, createdAndEdited(`{"f:metadata":{"f:labels":{}}}`)}},
		"no record, capacity set by a user": {changes: changes{withoutRecord, ownCapacity, createdAndEdited(`{"f:spec":{"f:capacity":{}}}`)}, keeps: "capacity"},
		"no record, capacity removed": {keeps: "capacity", changes: changes{
			withoutRecord, edit(func(s *v1alpha1.DistLockSpec) { s.Capacity = nil }), createdAndEdited(`{}`),
		}},
		"no record, timeout set by a user": {keeps: "timeout", changes: changes{
			withoutRecord, edit(func(s *v1alpha1.DistLockSpec) { s.StartTimeoutSeconds = new(int32(7)) }), createdAndEdited(`{"f:spec":{"f:startTimeoutSeconds":{}}}`),
		}},
		"no record, edited":                {changes: changes{withoutRecord, ownCapacity}, keeps: "capacity"},
		"no record, imported with an edit": {changes: changes{withoutRecord, withCapacity(9), manage(pluginManager, "Update", `{}`)}, keeps: "capacity"},
	} {
		t.Run(name, func(t *testing.T) {
			whole := storedKey()
			for _, change := range c.changes {
				change(whole)
			}
			cached := whole.DeepCopy()
			cached.Annotations, cached.ManagedFields = nil, nil
			setAnnotation(cached, v1alpha1.InheritedSettingsAnnotation, CompactRecord(whole))
			parent := perKeyLock(withCapacity(1), withSpec(func(s *v1alpha1.DistLockSpec) {
				s.AllowedNamespaces, s.StartTimeoutSeconds = []string{"billing"}, new(int32(60))
			}))
			for _, key := range []*v1alpha1.DistLock{whole, cached} {
				got := followed(t, followed(t, key, perKeyLock()), parent).Spec
				for setting, follows := range map[string]bool{
					"capacity":   reflect.DeepEqual(got.Capacity, parent.Spec.Capacity),
					"namespaces": reflect.DeepEqual(got.AllowedNamespaces, parent.Spec.AllowedNamespaces),
					"timeout":    reflect.DeepEqual(got.StartTimeoutSeconds, parent.Spec.StartTimeoutSeconds),
				} {
					if follows == (setting == c.keeps) {
						t.Errorf("%s follows the parent: %t", setting, follows)
					}
				}
			}
		})
	}
}

// A key without a record needs no write until its parent changes, and no key needs a record in the cache until then.
func TestFollowParent_UntouchedKeyCostsNothing(t *testing.T) {
	key := storedKey()
	if record := CompactRecord(key); record != "" {
		t.Errorf("the cache keeps %q", record)
	}
	key.Annotations = nil
	if next := FollowParent(key, perKeyLock()); next != nil {
		t.Errorf("updated to %+v", next)
	}
}

// A key keeps following if a controller that stores no record has copied a change to it.
func TestFollowParent_CopiedByAnotherWriter(t *testing.T) {
	allow := func(names ...string) func(*v1alpha1.DistLock) {
		return func(l *v1alpha1.DistLock) { l.Spec.AllowedNamespaces = names }
	}
	key := storedKey()
	allow("billing")(key)
	key.Generation++
	key = followed(t, followed(t, key, perKeyLock(allow("billing"))), perKeyLock())
	if len(key.Spec.AllowedNamespaces) > 0 {
		t.Errorf("the key still allows %v", key.Spec.AllowedNamespaces)
	}
}

// A key's minFencingToken rises with its parent's, and never falls.
func TestFollowParent_MinFencingToken(t *testing.T) {
	key := storedKey()
	for _, step := range []struct{ parent, want int64 }{{parent: 500, want: 500}, {parent: 7, want: 500}, {want: 500}} {
		key = followed(t, key, perKeyLock(func(l *v1alpha1.DistLock) { l.Spec.MinFencingToken = step.parent }))
		if key.Spec.MinFencingToken != step.want {
			t.Errorf("with %d in the parent, got %d, want %d", step.parent, key.Spec.MinFencingToken, step.want)
		}
	}
}

// A key with its own settings moves to its parent's hub and back, and has a valid spec in both places.
func TestFollowParent_OwnSettingsMove(t *testing.T) {
	remembers := withSpec(func(s *v1alpha1.DistLockSpec) { s.Remember = 5 })
	key := storedKey(remembers)
	withCapacity(2)(key)
	key = followed(t, key, perKeyLock(withSpec(func(s *v1alpha1.DistLockSpec) { s.Hub = &v1alpha1.Hub{Name: "main"} })))
	if key.Spec.Hub == nil || key.Spec.Remember != 0 || *key.Spec.Capacity != 2 {
		t.Errorf("at the hub: %+v", key.Spec)
	}
	key = followed(t, key, perKeyLock(withSpec(func(s *v1alpha1.DistLockSpec) { s.Capacity, s.Slots, s.Remember = nil, []string{"a"}, 5 })))
	if key.Spec.Hub != nil || key.Spec.Remember != 5 || key.Spec.Capacity != nil || len(key.Spec.Slots) != 1 {
		t.Errorf("back from the hub: %+v", key.Spec)
	}
}

// A held key waits only for the changes that the API server would reject. It grants nothing meanwhile, and follows once it is free.
func TestFollowParent_HeldKey(t *testing.T) {
	type spec = v1alpha1.DistLockSpec
	slots := func(names ...string) func(*spec) { return func(s *spec) { s.Capacity, s.Slots = nil, names } }
	remember := func(n int32) func(*spec) { return func(s *spec) { s.Remember = n } }
	hub := func(s *spec) { s.Hub = &v1alpha1.Hub{Name: "main"} }
	for name, c := range map[string]struct {
		before, after func(*spec)
		paused, waits bool
	}{
		"slots are set":                {before: slots(), after: slots("a"), waits: true},
		"slots are removed":            {before: slots("a"), after: slots(), waits: true},
		"remember is removed":          {before: remember(5), after: remember(0), waits: true},
		"a hub is set during a pause":  {before: remember(0), after: hub, paused: true, waits: true},
		"slots are set during a pause": {before: slots(), after: slots("a"), paused: true},
		"a slot is added":              {before: slots("a"), after: slots("a", "b")},
		"remember is set":              {before: remember(0), after: remember(5)},
	} {
		t.Run(name, func(t *testing.T) {
			key, parent := storedKey(withSpec(c.before)), perKeyLock(withSpec(c.after))
			key.Status.Holders = []v1alpha1.Hold{{Owner: "holder", Mode: v1alpha1.Shared}}
			if c.paused {
				key.Status.Holders[0].Ref = ClaimRef(PausePrefix+"1", "uid")
			}
			key = followed(t, key, parent)
			state, _ := StateOf(key)
			_, denied := state.Acquire(v1alpha1.Waiter{Owner: "next", Mode: v1alpha1.Shared, Permits: 1}, time.Now())
			if errors.Is(denied, ErrBehindParent) != c.waits || IsBehindParent(key, parent) != c.waits {
				t.Errorf("got %+v, which a request finds %v", key.Spec, denied)
			}
			key.Status.Holders = nil
			if key = followed(t, key, parent); IsMarkedBehind(key) || IsBehindParent(key, parent) {
				t.Errorf("the free key is %+v", key)
			}
		})
	}
}

// A key without a record keeps an edit that is made while it waits to be free.
func TestFollowParent_EditedWhileBehind(t *testing.T) {
	key := storedKey(withSpec(func(s *v1alpha1.DistLockSpec) { s.Remember = 5 }))
	key.Annotations = nil
	key.Generation = 2
	key.ManagedFields = []metav1.ManagedFieldsEntry{{FieldsV1: metav1.NewFieldsV1(`{"f:metadata":{"f:ownerReferences":{}}}`)}}
	key.Status.Holders = []v1alpha1.Hold{{Owner: "holder", Mode: v1alpha1.Shared}}
	if key = followed(t, key, perKeyLock()); !IsMarkedBehind(key) {
		t.Errorf("the key does not wait: %+v", key)
	}
	withCapacity(2)(key)
	key.Status.Holders = nil
	if key = followed(t, key, perKeyLock()); *key.Spec.Capacity != 2 || IsMarkedBehind(key) {
		t.Errorf("the free key is %+v", key)
	}
}

// A key does not wait for a lock that is not its parent, such as a later one with the same name.
func TestIsBehindParent_OtherOwner(t *testing.T) {
	recreated := perKeyLock(withCapacity(1), func(l *v1alpha1.DistLock) { l.UID = "2" })
	orphan := storedKey()
	orphan.OwnerReferences = nil
	if IsBehindParent(storedKey(), recreated) || IsBehindParent(orphan, recreated) {
		t.Error("the key is behind another lock")
	}
}

// A key keeps following after a move with its parent, also if it does not record where its hub comes from.
func TestFollowParent_AtParentsHub(t *testing.T) {
	atHub := withSpec(func(s *v1alpha1.DistLockSpec) { s.Hub = &v1alpha1.Hub{Name: "main"} })
	key := followed(t, storedKey(), perKeyLock(atHub))
	delete(key.Annotations, v1alpha1.InheritedHubAnnotation)
	if key = followed(t, key, perKeyLock(atHub, withCapacity(1))); *key.Spec.Capacity != 1 {
		t.Errorf("got the capacity %d", *key.Spec.Capacity)
	}
}

// A lock that has lost its parent is not blocked by a mark that no controller would remove.
func TestIsMarkedBehind_Orphan(t *testing.T) {
	key := storedKey()
	setAnnotation(key, v1alpha1.BehindParentAnnotation, "true")
	key.OwnerReferences = nil
	if IsMarkedBehind(key) || CompactRecord(key) != "" {
		t.Errorf("%+v counts as a key", key)
	}
}
