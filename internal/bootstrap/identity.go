package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/client-go/kubernetes"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
)

// errWrongAccount marks a failure that no retry can fix.
var errWrongAccount = errors.New("wrong service account")

// identity returns the subject of the controller's events: its pod, or else its service account. It fails
// unless the policies let that account start Jobs, so a second installation in another namespace does
// not grant locks to Jobs that it cannot start.
func identity(ctx context.Context, c kubernetes.Interface) (*corev1.ObjectReference, error) {
	review, err := c.AuthenticationV1().SelfSubjectReviews().Create(ctx, &authenticationv1.SelfSubjectReview{}, metav1.CreateOptions{})
	if err != nil {
		return nil, fmt.Errorf("looking up the controller's identity: %w", err)
	}
	user := review.Status.UserInfo
	policies, err := c.AdmissionregistrationV1().ValidatingAdmissionPolicies().List(ctx, metav1.ListOptions{FieldSelector: "metadata.name=distlock-guard-jobs"})
	if apierrors.IsForbidden(err) {
		return nil, fmt.Errorf("the controller lacks permissions; check whether DistLock was reinstalled in another namespace: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("looking up which controller may start Jobs: %w", err)
	}
	trusted := v1alpha1.ControllerUser
	if len(policies.Items) > 0 {
		trusted = cmp.Or(policy.Controller(&policies.Items[0]), trusted)
	}
	namespace, name, err := serviceaccount.SplitUsername(user.Username)
	untrusted := len(policies.Items) > 0 && user.Username != trusted
	if err != nil || name != v1alpha1.ControllerServiceAccount || untrusted {
		return nil, fmt.Errorf("%w: running as %q, but DistLock's policies in this cluster let only %q start Jobs. Use a kubeconfig of that service account. If this is a second installation, remove one of them: they share the policies and locks", errWrongAccount, user.Username, trusted)
	}
	self := &corev1.ObjectReference{APIVersion: "v1", Kind: "ServiceAccount", Namespace: namespace, Name: name, UID: types.UID(user.UID)}
	if pod, uid := user.Extra["authentication.kubernetes.io/pod-name"], user.Extra["authentication.kubernetes.io/pod-uid"]; len(pod) == 1 && len(uid) == 1 {
		self.Kind = "Pod"
		self.Name = pod[0]
		self.UID = types.UID(uid[0])
	}
	return self, nil
}
