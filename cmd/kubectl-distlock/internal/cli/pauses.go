package cli

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// Pauses returns the pauses in the current namespace, by lock name.
func (c *Cluster) Pauses(ctx context.Context) (map[string][]*v1alpha1.LockClaim, error) {
	isPause := func(o metav1.Object) bool { return lockclaim.IsPause(o.(*v1alpha1.LockClaim)) }
	claims, err := inspect.List[*v1alpha1.LockClaim](ctx, c, &v1alpha1.LockClaimList{}, isPause, c.NamespaceOption(false))
	byLock := map[string][]*v1alpha1.LockClaim{}
	for _, claim := range claims {
		byLock[claim.Spec.LockName] = append(byLock[claim.Spec.LockName], claim)
	}
	return byLock, err
}
