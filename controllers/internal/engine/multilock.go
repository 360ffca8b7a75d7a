package engine

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/apply"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// advanceMultiLocks takes the next step for each multi-lock request that holds this lock, or for
// which it is free. It returns when to retry.
func (r *Engine) advanceMultiLocks(ctx context.Context, g *gather.Facts, free []protocol.Request) (time.Duration, error) {
	var errs []error
	for _, h := range g.Lock.Status.Holders {
		if h.Ref != nil && h.Ref.APIVersion == v1alpha1.SeveralLocks && h.RevokeTime == nil {
			errs = append(errs, r.advanceMultiLock(ctx, g, h.Ref))
		}
	}
	for _, request := range free {
		errs = append(errs, r.advanceMultiLock(ctx, g, request.Ref))
	}
	return apply.SplitChanged(errs)
}

// advanceMultiLock gathers, decides, writes and applies for one request. The locks are written one
// after another. After an interruption, the next call completes the acquisition or rolls it back.
func (r *Engine) advanceMultiLock(ctx context.Context, g *gather.Facts, ref *v1alpha1.ObjectRef) error {
	m, err := r.GatherMultiLock(ctx, g, ref)
	if err != nil || m == nil || len(m.States) == 0 {
		return err
	}
	plan := m.Plan(r.Clock.Now())
	if plan.Withdraw != 0 {
		if err := r.Applier.Withdraw(ctx, m.Requester, plan.Withdraw); err != nil {
			return err
		}
	}
	for i, next := range plan.Next {
		if _, err := r.store(ctx, m.Objects[i], next); apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
			return fmt.Errorf("%w: %w", gather.ErrChanged, err)
		} else if err != nil {
			return err
		}
	}
	if !plan.Start {
		return nil
	}
	return r.Applier.StartMultiLock(ctx, g, m.Requester, plan.Next)
}
