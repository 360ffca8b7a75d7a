// Package claimant is the plugin in the role of a claim's creator: who the caller is, what its flags request, and how
// its claims are created, confirmed, found again and deleted.
package claimant

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/uuid"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// AttemptAnnotation marks a claim that acquire or pause created. Its value is unique to each run, so that a run can recognize
// its claim after a lost response.
const AttemptAnnotation = "distlock.dev/acquired-by"

// ErrExists means that another command has created a claim with the same name. CreateClaim then also returns that claim.
var ErrExists = errors.New("already exists")

// retryTimeout limits the retries that establish whether a claim exists. They continue after an interrupt.
const retryTimeout = 20 * time.Second

// Handle identifies a claim by name and UID.
func Handle(c *v1alpha1.LockClaim) string {
	return c.Namespace + "/" + c.Name + "/" + string(c.UID)
}

// DeleteCommand returns the command that deletes a claim, which for a pause is resume.
func DeleteCommand(c *cli.Cluster, claim *v1alpha1.LockClaim) string {
	if lockclaim.IsPause(claim) {
		return c.Qualify(diagnosis.ResumeCommand(claim))
	}
	return c.Qualify(fmt.Sprintf("kubectl delete -n %s lockclaim %s", claim.Namespace, claim.Name))
}

// ReleaseCommand returns the command that releases a claim from acquire. It names the claim, so that it also works in a
// script, and cannot end a later hold.
func ReleaseCommand(c *cli.Cluster, claim *v1alpha1.LockClaim) string {
	return c.Suggest("release", "lockclaim/"+claim.Name)
}

// CreateClaim creates a claim exactly once, despite lost responses (rule: lost replies). It continues after ctx ends,
// so that the caller can delete a claim that was created.
func CreateClaim(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim) (*v1alpha1.LockClaim, error) {
	ctx = context.WithoutCancel(ctx)
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, AttemptAnnotation, "kubectl-distlock-"+string(uuid.NewUUID()))
	mayExist := false
	err := retryUntilResponse(ctx, func(ctx context.Context) error {
		err := c.Create(ctx, claim)
		isUnconfirmed := err != nil && inspect.IsTransient(err)
		mayExist = mayExist || isUnconfirmed
		return err
	})
	switch {
	case err == nil:
		return claim, nil
	case apierrors.IsAlreadyExists(err):
		var found *v1alpha1.LockClaim
		found, err = findOwnClaim(ctx, c, claim)
		if !mayExist || err == nil || errors.Is(err, ErrExists) || apierrors.IsNotFound(err) {
			return found, err
		}
	case !mayExist:
		return nil, err
	}
	return nil, fmt.Errorf("the API server did not confirm whether LockClaim %q was created: %s; when it is available again, run %s",
		claim.Name, inspect.Explain(err).Error(), DeleteCommand(c, claim))
}

// findOwnClaim returns the existing claim with that name, if this run created it.
func findOwnClaim(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim) (*v1alpha1.LockClaim, error) {
	found, err := ReadClaim(ctx, c, claim.Name)
	if err == nil && found.Annotations[AttemptAnnotation] != claim.Annotations[AttemptAnnotation] {
		err = cli.ExitWith(cli.ExitFailed, "--claim: LockClaim %q %w: choose another name, or, once the work under that claim has stopped, run %s",
			claim.Name, ErrExists, ReleaseCommand(c, claim))
	}
	return found, err
}

// ReadClaim reads a claim in the current namespace.
func ReadClaim(ctx context.Context, c *cli.Cluster, name string) (*v1alpha1.LockClaim, error) {
	found := &v1alpha1.LockClaim{}
	return found, retryUntilResponse(ctx, func(ctx context.Context) error { return c.Get(ctx, c.Key(name), found) })
}

// DeleteClaim deletes a claim by UID. It continues after ctx ends.
func DeleteClaim(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim) error {
	_, err := DeleteClaimOnce(ctx, c, claim)
	return err
}

// DeleteClaimOnce is DeleteClaim, and also reports whether the claim was already gone. After a lost response, it assumes
// that its own request has deleted the claim.
func DeleteClaimOnce(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim) (wasGone bool, _ error) {
	attempts := 0
	err := Persist(context.WithoutCancel(ctx), func(ctx context.Context) error {
		attempts++
		return c.Delete(ctx, claim, client.Preconditions{UID: &claim.UID})
	})
	switch {
	case err == nil:
		return false, nil
	case apierrors.IsNotFound(err), apierrors.IsConflict(err):
		return attempts == 1, nil
	}
	return false, fmt.Errorf("LockClaim %q was not deleted and keeps its lock or queue position: %w; run %s",
		claim.Name, err, DeleteCommand(c, claim))
}

// retryUntilResponse retries a request until the API server responds, for at most retryTimeout.
func retryUntilResponse(ctx context.Context, ask func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	return cli.RetryUntilResponse(ctx, ask)
}

// Persist is cli.Persist for at most retryTimeout.
func Persist(ctx context.Context, ask func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	return cli.Persist(ctx, ask)
}

// NewClaimName returns a unique name for a claim.
func NewClaimName(prefix string) string {
	name := strings.TrimRight(strings.ReplaceAll(prefix, ",", "-")[:min(len(prefix), 200)], ".") + "-" + rand.String(8)
	if uid := os.Getenv(PodEnv); uid != "" {
		name += "-" + uid
	}
	return name
}

// ResponseTimeout is how long --no-wait waits for the controller's response.
const ResponseTimeout = 15 * time.Second

// ResponseWarningDelay is the delay before warning that the controller has not responded.
const ResponseWarningDelay = 3 * time.Second

// PodEnv is the variable with the current pod's UID. Some namespaces require it in the names of a pod's claims
// (config/policy/guard-claims.yaml).
const PodEnv = "POD_UID"
