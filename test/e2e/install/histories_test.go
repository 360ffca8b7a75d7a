package install

import (
	"context"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The controller works if it is upgraded before the CRDs.
func TestHistory_CRDMissing(t *testing.T) {
	const said = "can't write LockHistories"
	ns := testEnv.Namespace(t)
	testEnv.Shell(t, env.Root(t), ns, "kubectl delete crd lockhistories.distlock.dev")
	t.Cleanup(func() { fixture.Must(t, testEnv.Install(context.WithoutCancel(t.Context()), env.Root(t))) }) // for the other tests
	controller := startController(t, v1alpha1.ControllerNamespace)
	for _, lock := range []string{"ledger", "backup"} {
		create(t, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: lock}})
		create(t, fixture.Job(ns, lock, lock))
		get(t, ns, lock, fixture.Running)
	}
	err := fixture.Poll(t.Context(), func(context.Context) (bool, error) {
		return strings.Contains(controller.Log(), said), nil
	})
	create(t, fixture.Job(ns, "later", "third"))
	create(t, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "third"}})
	get(t, ns, "later", fixture.Running)
	if n := strings.Count(controller.Log(), said); err != nil || n != 1 || controller.Process().Exited() {
		t.Errorf("logged %d times:\n%s", n, controller.Log())
	}
}
