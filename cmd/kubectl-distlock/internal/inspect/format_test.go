package inspect_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
)

// describe shows every field of the spec: unsetting any one of them changes the description.
func TestSettings_EverySpecField(t *testing.T) {
	examples := []v1alpha1.DistLockSpec{
		{LeaseDurationSeconds: 60, Capacity: new(int32(2)), MinHoldSeconds: 5, LockDelaySeconds: 5, MinFencingToken: 100},
		{Remember: 10, Slots: []string{"red"}, AllowedNamespaces: []string{"team"}, PerKey: true},
		{MaxHoldSeconds: new(int32(60)), MaxHoldPolicy: v1alpha1.MaxHoldFail},
		{StartTimeoutSeconds: new(int32(60)), MaxHoldPolicy: v1alpha1.MaxHoldFail},
		{StartTimeoutSeconds: new(int32(0))},
		{Hub: &v1alpha1.Hub{Name: "main"}},
	}
	for field := range reflect.TypeFor[v1alpha1.DistLockSpec]().Fields() {
		hasExample := false
		for _, spec := range examples {
			l := &v1alpha1.DistLock{Spec: spec}
			value := reflect.ValueOf(&l.Spec).Elem().FieldByIndex(field.Index)
			if value.IsZero() {
				continue
			}
			hasExample = true
			described := inspect.Settings(l)
			value.SetZero()
			if slices.Equal(described, inspect.Settings(l)) {
				t.Errorf("Settings shows nothing for %s: %v", field.Name, described)
			}
		}
		if !hasExample {
			t.Errorf("no example sets %s", field.Name)
		}
	}
}
