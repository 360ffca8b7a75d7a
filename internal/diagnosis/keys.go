package diagnosis

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// KeysDiffer is the reason of a warning about per-key locks whose settings are not their parent's.
const KeysDiffer = "KeysDiffer"

// maxPatchedKeys keeps a remedy's command short. The next diagnosis names the remaining keys.
const maxPatchedKeys = 20

// DifferingKeys returns a warning if any of the locks is a key of parent that has not followed a change of its settings.
// It ignores locks that a user has created, and keys with another hub, which defines some of their settings.
func DifferingKeys(parent *v1alpha1.DistLock, locks []*v1alpha1.DistLock) []Problem {
	if !parent.Spec.PerKey {
		return nil
	}
	var names []string
	wanted := copiedSettings(parent.Spec)
	patch := map[string]any{}
	for _, key := range locks {
		owner := protocol.ParentRef(key)
		if owner == nil || owner.UID != parent.UID || !reflect.DeepEqual(key.Spec.Hub, parent.Spec.Hub) {
			continue
		}
		differs := false
		for field, value := range copiedSettings(key.Spec) {
			if !reflect.DeepEqual(value, wanted[field]) {
				differs = true
				patch[field] = wanted[field]
			}
		}
		if differs {
			names = append(names, key.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	fields := strings.Join(slices.Sorted(maps.Keys(patch)), ", spec.")
	message := fmt.Sprintf("DistLock %s/%s has keys that differ from it in spec.%s: %s", parent.Namespace, parent.Name, fields, Summarize(names))
	body, _ := json.Marshal(map[string]any{"spec": patch}) //nolint:errchkjson // the values are numbers and names
	patched := strings.Join(names[:min(len(names), maxPatchedKeys)], " ")
	return []Problem{{KeysDiffer, message, remedy.UpdateKeys.Text(parent.Namespace, patched, body)}}
}

// copiedSettings returns the fields that a key gets from its parent only when it is created, with nil for an unset one.
// The policy warn-locks lists the same fields, and protocol.FollowParent updates the others.
func copiedSettings(spec v1alpha1.DistLockSpec) map[string]any {
	settings := map[string]any{
		"capacity": spec.Capacity, "leaseDurationSeconds": spec.LeaseDurationSeconds, "lockDelaySeconds": spec.LockDelaySeconds,
		"maxHoldPolicy": spec.MaxHoldPolicy, "maxHoldSeconds": spec.MaxHoldSeconds, "minHoldSeconds": spec.MinHoldSeconds,
		"remember": spec.Remember, "slots": spec.Slots,
	}
	for field, value := range settings {
		if reflect.ValueOf(value).IsZero() {
			settings[field] = nil
		}
	}
	return settings
}
