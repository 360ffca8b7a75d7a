package cli

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/retry"
)

// quotaConflictTimeout is how long a creation is repeated after conflicts.
const quotaConflictTimeout = 15 * time.Second

// Create creates an object, and retries conflicts. The API server counts a new object in each ResourceQuota of its
// namespace, and responds with a conflict if other writes to a quota keep coming first. It has then stored nothing.
func (c *Cluster) Create(ctx context.Context, o client.Object, opts ...client.CreateOption) error {
	began := time.Now()
	for loop := retry.NewLoop(); ; {
		err := c.WithWatch.Create(ctx, o, opts...)
		if !apierrors.IsConflict(err) {
			return err
		}
		loop.Sleep(ctx)
		elapsed := time.Since(began)
		if elapsed >= quotaConflictTimeout || ctx.Err() != nil {
			return fmt.Errorf("other writes to the namespace's ResourceQuota came first for %s: try again: %w", elapsed.Round(time.Second), err)
		}
	}
}
