// Package policy tests config/policy: the real manifests in a real API server. The test's
// user has all permissions, but the policies make no exception for this user.
//
// Most rows use a dry run, which runs all admission plugins.
package policy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

const authorUser = "ada"

var (
	controlPlane *cluster.Cluster
	// adminConfig has the access of system:masters, as the cluster provides it.
	adminConfig *rest.Config
	// admin creates the objects that a test needs.
	admin client.Client
	// author is a cluster administrator named ada, for whom the policies make no exception.
	author client.Client
	// controller is DistLock's service account.
	controller client.Client
)

func TestMain(m *testing.M) {
	suite.Prepare()
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "policy:", err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	ctx := context.Background()
	log.SetLogger(logr.Discard()) // these are the logs of the test's own webhook
	if controlPlane, err = cluster.Start(ctx, cluster.Options{TypeChecks: true}); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, controlPlane.Stop()) }()
	adminConfig = controlPlane.Config()
	if admin, err = clientAs(""); err != nil {
		return 0, err
	}
	if author, err = clientAs(authorUser); err != nil {
		return 0, err
	}
	if controller, err = clientAs(v1alpha1.ControllerUser); err != nil {
		return 0, err
	}
	if err := grantEverything(ctx, authorUser, v1alpha1.ControllerUser); err != nil {
		return 0, err
	}
	if err := install(ctx); err != nil {
		return 0, err
	}
	return m.Run(), nil
}

func clientAs(user string) (client.Client, error) {
	return clientWith(rest.ImpersonationConfig{UserName: user}, nil)
}

func clientWith(as rest.ImpersonationConfig, warnings rest.WarningHandlerWithContext) (client.Client, error) {
	cfg := rest.CopyConfig(adminConfig)
	cfg.Impersonate = as
	cfg.WarningHandler = rest.NoWarnings{}
	cfg.WarningHandlerWithContext = warnings
	return client.New(cfg, client.Options{Scheme: env.Scheme()})
}

// grantEverything makes users cluster administrators, so that only the policies can reject their requests.
func grantEverything(ctx context.Context, users ...string) error {
	binding := &rbacv1.ClusterRoleBinding{
		RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "cluster-admin"},
	}
	binding.Name = "policy-tests"
	for _, u := range users {
		binding.Subjects = append(binding.Subjects, rbacv1.Subject{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: u})
	}
	return client.IgnoreAlreadyExists(admin.Create(ctx, binding))
}

// newNamespace creates a namespace for a test. It is not deleted, because that takes
// seconds, and the cluster ends anyway.
func newNamespace(t *testing.T) string {
	t.Helper()
	ns := &corev1.Namespace{}
	ns.GenerateName = "policy-"
	fixture.Must(t, admin.Create(t.Context(), ns))
	return ns.Name
}
