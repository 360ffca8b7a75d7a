package apply

import (
	"context"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// StartMultiLock starts a Job, or grants a claim, that holds all its locks. The locks must have been
// read or written after the requester was read, which proves the holds.
func (a *Applier) StartMultiLock(ctx context.Context, g *gather.Facts, requester objects.Requester, locks []protocol.State) error {
	h, _ := locks[0].Hold(requester.Request(locks[0].Spec).Owner)
	var slots []string
	for _, s := range locks {
		if names := protocol.SlotsOf(s.Status, h.Owner); names != "" {
			slots = append(slots, names)
		}
	}
	if claim, ok := requester.(objects.Claim); ok {
		return a.grantClaim(ctx, claim.LockClaim, h, strings.Join(slots, ","))
	}
	job := requester.(objects.Job).Job
	if !objects.FactsOf(job).CanResume(h) {
		return nil
	}
	err := a.resume(ctx, job, h, strings.Join(slots, ","))
	if err == nil && a.Told.IsNew(job.UID, events.Granted) {
		a.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Granted, "Grant",
			"Holds DistLocks %s with fencing token %s", request.LockOf(job), diagnosis.EventHold{Token: h.FencingToken})
	}
	return err
}
