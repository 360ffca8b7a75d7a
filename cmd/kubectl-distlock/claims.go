package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/uuid"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/inspect"
)

// attemptAnnotation marks a claim that acquire made. Each run gives it a value of its own. So
// a run whose creation got no reply can tell its claim from that of another.
const attemptAnnotation = "distlock.dev/acquired-by"

// settleTime is how long the API server is asked again about a claim. It must be known whether
// the claim is there, also after the program was interrupted.
const settleTime = 20 * time.Second

// handle names one claim. A later claim of the same name has another handle.
func handle(c *v1alpha1.LockClaim) string {
	return c.Namespace + "/" + c.Name + "/" + string(c.UID)
}

// deleteCommand is what a user can type to delete a claim.
func deleteCommand(namespace, claim string) string {
	return fmt.Sprintf("kubectl delete -n %s lockclaim %s", namespace, claim)
}

// grantedCondition is what a claim says about its lock. It is nil before the controller has
// answered.
func grantedCondition(c *v1alpha1.LockClaim) *metav1.Condition {
	return meta.FindStatusCondition(c.Status.Conditions, v1alpha1.GrantedCondition)
}

// createClaim creates a claim once, however often the reply is lost (rule: lost replies). It
// goes on after ctx has ended: a claim that may be there must be found to be removed.
func (c *cluster) createClaim(ctx context.Context, claim *v1alpha1.LockClaim) (*v1alpha1.LockClaim, error) {
	ctx = context.WithoutCancel(ctx)
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, attemptAnnotation, "kubectl-distlock-"+string(uuid.NewUUID()))
	err := settle(ctx, func(ctx context.Context) error { return c.Create(ctx, claim) })
	switch {
	case err == nil:
		return claim, nil
	case apierrors.IsAlreadyExists(err):
		return c.findOwnClaim(ctx, claim)
	case inspect.IsTransient(err):
		return nil, fmt.Errorf("the API server did not confirm whether LockClaim %q was created; when it is available again, run %s: %w",
			claim.Name, deleteCommand(claim.Namespace, claim.Name), err)
	}
	return nil, err
}

// findOwnClaim returns the claim that has the name already, if this run made it.
func (c *cluster) findOwnClaim(ctx context.Context, claim *v1alpha1.LockClaim) (*v1alpha1.LockClaim, error) {
	found, err := c.readClaim(ctx, claim.Name)
	if err == nil && found.Annotations[attemptAnnotation] != claim.Annotations[attemptAnnotation] {
		err = exitWith(exitFailed, "--claim: LockClaim %q already exists: choose another name, or release a leftover claim with kubectl distlock release %s",
			claim.Name, handle(found))
	}
	return found, err
}

func (c *cluster) readClaim(ctx context.Context, name string) (*v1alpha1.LockClaim, error) {
	found := &v1alpha1.LockClaim{}
	return found, settle(ctx, func(ctx context.Context) error { return c.Get(ctx, c.key(name), found) })
}

// deleteClaim deletes this claim, and no later one of its name. It does so also after ctx has
// ended.
func (c *cluster) deleteClaim(ctx context.Context, claim *v1alpha1.LockClaim) error {
	err := settle(context.WithoutCancel(ctx), func(ctx context.Context) error {
		return c.Delete(ctx, claim, client.Preconditions{UID: &claim.UID})
	})
	if err == nil || apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return fmt.Errorf("LockClaim %q was not deleted and keeps its lock or queue position; run %s: %w",
		claim.Name, deleteCommand(claim.Namespace, claim.Name), err)
}

// settle asks the API server until it answers, for settleTime at most.
func settle(ctx context.Context, ask func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	return untilAnswered(ctx, ask)
}

// newClaimName returns a unique name for a claim.
func newClaimName(prefix string) string {
	name := strings.TrimRight(strings.ReplaceAll(prefix, ",", "-")[:min(len(prefix), 200)], ".") + "-" + rand.String(8)
	if uid := os.Getenv(podEnv); uid != "" {
		name += "-" + uid
	}
	return name
}
