package apply

import (
	"context"
	"fmt"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/request"
)

// Before the controller releases a hold whose owner has not started, it records the token in the
// owner. Another replica may be about to start the owner under that hold. If that replica read the
// owner earlier, its write conflicts. If it reads the owner later, it sees the revoked token.

// Withdraw prevents a Job or claim that has not started from starting with this token or a lower one.
func (a *Applier) Withdraw(ctx context.Context, requester objects.Requester, token int64) error {
	if claim, ok := requester.(objects.Claim); ok {
		return a.withdrawFromClaim(ctx, claim.LockClaim, token)
	}
	return a.withdrawFromJob(ctx, requester.(objects.Job).Job, token)
}

// withdrawFromJob prevents a suspended Job from starting with this token or a lower one.
func (a *Applier) withdrawFromJob(ctx context.Context, job *batchv1.Job, token int64) error {
	token = max(token, request.FromJob(job).RevokedToken)
	return a.PatchJob(ctx, job, append(objects.Unchanged(job, true), objects.SetAnnotation(v1alpha1.RevokedTokenAnnotation, strconv.FormatInt(token, 10))))
}

// withdrawFromClaim prevents a waiting claim from being granted this token or a lower one.
func (a *Applier) withdrawFromClaim(ctx context.Context, claim *v1alpha1.LockClaim, token int64) error {
	next := claim.DeepCopy()
	next.Status.RevokedToken = max(token, next.Status.RevokedToken)
	return a.writeGrantedCondition(ctx, next, metav1.ConditionFalse, v1alpha1.ReasonWaiting,
		fmt.Sprintf("waiting for DistLock %s again; fencing token %d was withdrawn before it was used", claim.Spec.LockName, next.Status.RevokedToken))
}
