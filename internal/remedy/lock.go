package remedy

import (
	"fmt"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// RaiseCapacity returns advice on raising a lock's capacity.
func RaiseCapacity(spec v1alpha1.DistLockSpec) string {
	if len(spec.Slots) > 0 {
		return "add names to spec.slots"
	}
	return "raise spec.capacity"
}

// ExplainInvalid adds a remedy, if one is known, to the API server's rejection of a status.
func ExplainInvalid(rejected v1alpha1.DistLockStatus, err error) error {
	if rejected.FencingToken > protocol.MaxTokenBefore {
		return fmt.Errorf("the CRDs of DistLock on this cluster are older than this program, and allow no fencing token so large: apply config/crd of its version: %w", err)
	}
	return err
}
