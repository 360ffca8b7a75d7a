package inspect_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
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

// The row of a paused lock in list and in the web UI names the Job that is running, and counts only its permits.
func TestHolders_JobDuringPause(t *testing.T) {
	l := &v1alpha1.DistLock{Spec: v1alpha1.DistLockSpec{Capacity: new(int32(2))}}
	l.Status.Holders = []v1alpha1.Hold{
		{Owner: "job", Mode: v1alpha1.Shared, Permits: 2, Ref: protocol.JobRef("hotfix", "1")},
		{Owner: "pause", Mode: v1alpha1.Exclusive, Permits: 1, Ref: protocol.ClaimRef(protocol.PauseName("ledger", "freeze"), "2")},
	}
	if got := inspect.Holders(&diagnosis.Usage{Lock: l}); got != "Job/hotfix (paused)" {
		t.Errorf("the holders are %q", got)
	}
	if got := inspect.Permits(l); got != "2/2" {
		t.Errorf("the permits are %q", got)
	}
}

// A holder's name follows the person only if it adds something. A run is named after its user.
func TestIdentify_NameAppearsOnce(t *testing.T) {
	h := v1alpha1.Hold{Owner: "root@vm"}
	for user, want := range map[string]string{"root@vm": "root@vm", "anna": "anna (root@vm)", "": "root@vm"} {
		l := &v1alpha1.DistLock{}
		l.Status.Holders = []v1alpha1.Hold{h}
		l.Status.Attributions = []v1alpha1.HoldAttribution{{Owner: h.Owner, Attribution: v1alpha1.Attribution{DeclaredUser: user}}}
		if got := inspect.Identify(&diagnosis.Usage{Lock: l}, h); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
