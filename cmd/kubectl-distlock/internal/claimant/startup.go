package claimant

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
)

// StartingPod is the pod whose init container runs this command.
type StartingPod struct {
	lockclaim.Startup
	// YieldsOnFailure gives its claim the YieldOnFailureAnnotation.
	YieldsOnFailure bool
	user, account   string
}

// FindStartingPod identifies the pod by its service account token, which needs no permission.
func FindStartingPod(ctx context.Context, c *cli.Cluster) (*StartingPod, error) {
	review := &authenticationv1.SelfSubjectReview{}
	if err := retryUntilResponse(ctx, func(ctx context.Context) error { return c.Create(ctx, review) }); err != nil {
		return nil, fmt.Errorf("--until-ready: identifying this pod: %w", err)
	}
	user := review.Status.UserInfo
	names := user.Extra["authentication.kubernetes.io/pod-name"]
	uids := user.Extra["authentication.kubernetes.io/pod-uid"]
	if len(names) != 1 || len(uids) != 1 {
		return nil, cli.UsageError("--until-ready: user %q is not a pod: run this in an init container, with the token that Kubernetes mounts there", user.Username)
	}
	account, inNamespace := strings.CutPrefix(user.Username, "system:serviceaccount:"+c.Namespace+":")
	if !inNamespace {
		return nil, cli.UsageError("--namespace: %q: --until-ready requires a lock in the namespace of the pod: remove the flag", c.Namespace)
	}
	return &StartingPod{Startup: lockclaim.Startup{Pod: names[0], UID: types.UID(uids[0]), Run: rand.Text()}, user: user.Username, account: account}, nil
}

// Claim turns a new claim into the pod's startup claim, and stores it. If an earlier run of the init container has left
// one, it takes that over instead, with its position or hold.
func (p *StartingPod) Claim(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim, a v1alpha1.Attribution) (*v1alpha1.LockClaim, error) {
	prefix := strings.TrimRight(fmt.Sprintf("%.200s", p.Pod), ".")
	claim.Name = fmt.Sprintf("%s-%.8s-%s", prefix, digest(claim.Spec.LockName), p.UID)
	patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q, %q: null}}}`, v1alpha1.UntilReadyAnnotation, p.Startup, v1alpha1.UnconfirmedAnnotation)
	earlier := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: claim.Namespace, Name: claim.Name}}
	err := retryUntilResponse(ctx, func(ctx context.Context) error {
		return c.Patch(ctx, earlier, client.RawPatch(types.MergePatchType, patch))
	})
	if err == nil {
		return earlier, nil
	}
	if !apierrors.IsNotFound(err) {
		return nil, err
	}
	a.User = p.user
	a.DeclaredUser = "Pod/" + p.Pod
	lockclaim.Annotate(claim, request.BoundedAttribution(a))
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, v1alpha1.UntilReadyAnnotation, p.String())
	if p.YieldsOnFailure {
		metav1.SetMetaDataAnnotation(&claim.ObjectMeta, v1alpha1.YieldOnFailureAnnotation, "true")
	}
	return CreateClaim(ctx, c, claim)
}

// MarkInterrupted leaves a waiting startup claim to the controller, which can see whether the pod is being deleted or
// only restarted. It fails if the claim is no longer waiting.
func MarkInterrupted(ctx context.Context, c *cli.Cluster, claim *v1alpha1.LockClaim) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error { return renew(context.WithoutCancel(ctx), c, claim, int(time.Now().Unix())) })
}

// Explain adds the remedy to an error that a missing RoleBinding causes.
func (p *StartingPod) Explain(namespace string, err error) error {
	if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), " cannot ") { // a quota or policy has other words
		return err
	}
	return fmt.Errorf("%s. %s", err.Error(), remedy.BindPipelineRole.Text(namespace, p.account, namespace, p.account))
}

// variableReference matches what the kubelet leaves in a command if the container lacks the variable.
var variableReference = regexp.MustCompile(`\$\((\w+)\)`)

// WarnIfUnexpanded warns about a key that is the same for all pods, although it was meant to differ.
func (f *KeyFlag) WarnIfUnexpanded(p *cli.Plugin) {
	if f.key == nil {
		return
	}
	if match := variableReference.FindStringSubmatch(*f.key); match != nil {
		p.Infof("warning: --key: %q was not expanded, so all pods share this key: define %s in the env of this container", *f.key, match[1])
	}
}
