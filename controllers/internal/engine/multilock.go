package engine

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/controllers/internal/apply"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// commitMultiLocks carries out a decision's multi-lock plans. It returns when to retry.
func (r *Engine) commitMultiLocks(ctx context.Context, g *gather.Facts, plans []protocol.MultiLockPlan) (time.Duration, error) {
	errs := make([]error, len(plans))
	for i, plan := range plans {
		errs[i] = r.commitMultiLock(ctx, g, plan)
	}
	return apply.SplitChanged(errs)
}

// commitMultiLock writes the locks one after another. After an interruption, the next decision
// completes the acquisition or rolls it back.
func (r *Engine) commitMultiLock(ctx context.Context, g *gather.Facts, plan protocol.MultiLockPlan) error {
	m := g.MultiLocks[plan.Ref.UID]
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
