package reconciler

import (
	"context"

	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/serverclock"
)

// updateRecordedPeriods begins and ends the recorded periods of a decided state. A failure does not delay the decision,
// because the next record begins the period instead.
func updateRecordedPeriods(ctx context.Context, server *serverclock.Clock, before, next protocol.State) protocol.State {
	names := next.PeriodsToBegin(before)
	if len(names) == 0 {
		return next.EndInterruptedPeriods()
	}
	now, err := server.Time(ctx)
	if err != nil {
		log.FromContext(ctx).Error(err, "can't store from when the run-once records are complete; retrying with the next record")
		return next
	}
	return next.BeginPeriods(names, now)
}
