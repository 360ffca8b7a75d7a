package acquisition

import (
	"context"
	"encoding/json"
	"strconv"
	"sync/atomic"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// An unconfirmed claim is deleted unless it is renewed, so a killed waiter neither stays in the queue nor keeps a grant
// that it never saw.

// MayConfirm reports whether the caller is known to have the permission to renew and confirm a claim.
func MayConfirm(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim) bool {
	review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &authorizationv1.ResourceAttributes{
		Verb: "patch", Group: v1alpha1.GroupVersion.Group, Resource: "lockclaims", Namespace: claim.Namespace, Name: claim.Name,
	}}}
	return c.Create(ctx, review) == nil && review.Status.Allowed
}

// KeepWaiting renews an unconfirmed claim until ctx ends. The result reports whether a renewal has recently been
// overdue for so long that the controller may have deleted the claim.
func KeepWaiting(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim) (lapsed func() bool) {
	var renewed atomic.Int64 // by the wall clock, which also advances while the machine is asleep
	renewed.Store(time.Now().Unix())
	interval, count := protocol.UnconfirmedPeriod/4, 0
	go func() {
		_ = wait.PollUntilContextCancel(ctx, interval, false, func(ctx context.Context) (bool, error) {
			ctx, cancel := context.WithTimeout(ctx, interval)
			defer cancel()
			count++
			if _, err := annotate(ctx, c, claim, v1alpha1.RenewedAnnotation, strconv.Itoa(count)); err == nil {
				renewed.Store(time.Now().Unix())
			}
			return false, nil
		})
	}()
	return func() bool { return time.Since(time.Unix(renewed.Load(), 0)) >= protocol.UnconfirmedPeriod }
}

// Confirm ends a claim's need for renewals, and returns its new version.
func Confirm(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim) (confirmed *v1alpha1.LockClaim, err error) {
	err = retryUntilResponse(ctx, func(ctx context.Context) error {
		confirmed, err = annotate(ctx, c, claim, v1alpha1.UnconfirmedAnnotation, nil)
		return err
	})
	return confirmed, err
}

// annotate sets an annotation, or removes it if value is nil. It fails for a later claim of the same name.
func annotate(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim, key string, value any) (*v1alpha1.LockClaim, error) {
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": claim.UID, "annotations": map[string]any{key: value}}})
	if err != nil {
		return nil, err
	}
	next := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: claim.Namespace, Name: claim.Name}}
	return next, c.Patch(ctx, next, client.RawPatch(types.MergePatchType, patch))
}
