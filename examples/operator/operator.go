// Package operator has the functions with which a reconciler holds a lock. See docs/services/operator.md.
package operator

import (
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
)

// DoOrRequeue runs work under a lock, or requeues the object if the lock is held. It returns the error of the work or
// of the lock. That includes lock.ErrNested, because no requeue outlasts the operator's own hold.
func DoOrRequeue(ctx context.Context, locks *lock.Client, name string, work func(context.Context, *lock.Hold) error) (ctrl.Result, error) {
	err := locks.TryDo(ctx, name, work)
	if errors.Is(err, lock.ErrHeld) {
		return ctrl.Result{RequeueAfter: 10 * time.Second}, nil
	}
	return ctrl.Result{}, err
}

// ErrRevoked means that an object's hold has ended. Stop the work, and then call Release.
var ErrRevoked = errors.New("the hold was revoked")

// Claim requests a lock for an object. It returns the fencing token while the object holds the lock, and zero while
// it waits. It fails with ErrRevoked, or if the object has requested another lock.
func Claim(ctx context.Context, c client.Client, live client.Reader, owner client.Object, name string) (token int64, err error) {
	claim := claimOf(owner)
	err = live.Get(ctx, client.ObjectKeyFromObject(claim), claim)
	if apierrors.IsNotFound(err) {
		claim.Spec.LockName = name
		if err := ctrl.SetControllerReference(owner, claim, c.Scheme()); err != nil {
			return 0, err
		}
		return 0, c.Create(ctx, claim)
	}
	if err != nil {
		return 0, err
	}
	granted := meta.FindStatusCondition(claim.Status.Conditions, v1alpha1.GrantedCondition)
	switch {
	case claim.Spec.LockName != name:
		return 0, fmt.Errorf("the object has requested lock %q: release that before you request %q", claim.Spec.LockName, name)
	case granted == nil:
		return 0, nil
	case granted.Status == metav1.ConditionTrue:
		return claim.Status.FencingToken, nil
	case granted.Reason == v1alpha1.ReasonRevoked, granted.Reason == v1alpha1.ReasonLost:
		return 0, ErrRevoked
	}
	return 0, nil
}

// Release releases an object's lock, or leaves the queue. It succeeds if the object has no claim.
func Release(ctx context.Context, c client.Client, owner client.Object) error {
	return client.IgnoreNotFound(c.Delete(ctx, claimOf(owner)))
}

// claimOf names the claim after the object's UID, so that a recreated object does not inherit the hold.
func claimOf(owner client.Object) *v1alpha1.LockClaim {
	return &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: owner.GetNamespace(), Name: "object-" + string(owner.GetUID())}}
}
