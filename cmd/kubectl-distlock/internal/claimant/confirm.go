package claimant

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// The controller deletes an unconfirmed claim that is not renewed. This removes a killed waiter from the queue, and
// releases a grant that it never saw. The claim is marked with an update, not at creation, which verifies that the
// caller has permission to confirm it later.

// firstRenewalDelay lets a request for a free lock finish without any update.
const firstRenewalDelay = 500 * time.Millisecond

// KeepWaiting marks a waiting claim as unconfirmed, and renews it until ctx ends. The result reports whether the claim
// may have expired because renewals failed.
func KeepWaiting(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim) (lapsed func() bool) {
	var renewed atomic.Int64 // by the wall clock, which also advances while the machine is asleep
	go func() {
		for count, delay := 1, firstRenewalDelay; ; count, delay = count+1, lockclaim.UnconfirmedPeriod/4 {
			select {
			case <-ctx.Done():
				return
			case <-time.After(delay):
			}
			switch err := retry.RetryOnConflict(retry.DefaultRetry, func() error { return renew(ctx, c, claim, count) }); {
			case err == nil:
				renewed.Store(time.Now().Unix())
			case count == 1 && (apierrors.IsForbidden(err) || apierrors.IsInvalid(err)):
				c.Infof("warning: LockClaim %q can't be patched, so it stays in the queue if this process is killed: %v", claim.Name, err)
			}
		}
	}()
	return func() bool {
		return renewed.Load() != 0 && time.Since(time.Unix(renewed.Load(), 0)) >= lockclaim.UnconfirmedPeriod
	}
}

// renew updates the claim only if it is not yet granted, so a delayed renewal can't undo a confirmation.
func renew(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim, count int) error {
	ctx, cancel := context.WithTimeout(ctx, lockclaim.UnconfirmedPeriod/4)
	defer cancel()
	now := &v1alpha1.LockClaim{}
	if err := c.Get(ctx, client.ObjectKeyFromObject(claim), now); err != nil {
		return err
	}
	if now.UID != claim.UID || !lockclaim.IsWaiting(now) {
		return errors.New("the claim is no longer waiting")
	}
	patch := client.MergeFromWithOptions(now.DeepCopy(), client.MergeFromWithOptimisticLock{})
	for key, value := range lockclaim.Renewal(count) {
		metav1.SetMetaDataAnnotation(&now.ObjectMeta, key, value)
	}
	return c.Patch(ctx, now, patch)
}

// Confirm marks a granted claim as no longer needing renewals, and returns the updated claim.
func Confirm(ctx context.Context, c *cli.Cluster, granted *v1alpha1.LockClaim) (*v1alpha1.LockClaim, error) {
	if lockclaim.RenewalPeriod(granted) == 0 {
		return granted, nil
	}
	patch := fmt.Appendf(nil, `{"metadata": {"uid": %q, "annotations": {%q: null}}}`, granted.UID, v1alpha1.UnconfirmedAnnotation)
	next := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: granted.Namespace, Name: granted.Name}}
	return next, Persist(ctx, func(ctx context.Context) error {
		return c.Patch(ctx, next, client.RawPatch(types.MergePatchType, patch))
	})
}
