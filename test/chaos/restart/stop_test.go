package restart_test

import (
	"context"
	"strings"
	"testing"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The API server stops responding to the controller's lists and watches.
func TestShutdown_BeforeCacheSync(t *testing.T) {
	binding := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: "distlock-manager-rolebinding"}}
	fixture.Must(t, controlPlane.Client().Get(t.Context(), types.NamespacedName{Name: binding.Name}, binding))
	fixture.Must(t, controlPlane.Client().Delete(t.Context(), binding))
	t.Cleanup(func() {
		binding.ResourceVersion, binding.UID = "", ""
		fixture.Must(t, controlPlane.Client().Create(context.WithoutCancel(t.Context()), binding))
	})
	config, err := controlPlane.ControllerConfig(t.Context())
	fixture.Must(t, err)
	account, err := client.New(config, client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	fixture.Until(t, "its permissions have ended", func() bool {
		return apierrors.IsForbidden(account.List(t.Context(), &v1alpha1.DistLockList{}))
	})
	controller := faults.StartReplica(t, controlPlane.Cluster, faults.ReplicaOptions{Once: true})
	fixture.Until(t, "a list was denied", func() bool { return strings.Contains(controller.Log(), "forbidden") })
	if !controller.Process().Stop(10 * time.Second) { // the grace period of its pod
		t.Error("the controller had to be killed")
	}
}
