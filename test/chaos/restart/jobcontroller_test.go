package restart_test

import (
	"context"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// If the Job controller first sees a pod when it is already terminating, it keeps expecting that pod. It then neither
// fails nor suspends the Job, so the Job keeps its lock. An event says so, and the controller's touch ends the stall.
func TestOutage_JobControllerMissesPod_Slow(t *testing.T) {
	startController(t)
	ns := controlPlane.Namespace(t)
	proxy := proxyControllerManager(t, ns)
	w := fixture.In(t, controlPlane.Client(), ns)
	cases := []struct {
		lock         string
		backoffLimit int32
		report       string
	}{
		{"exhausted", 0, "the Job controller has not failed it"},
		{"revoked", 6, "the Job controller has not acknowledged"},
	}

	showPods := proxy.HidePods()
	for _, c := range cases {
		w.CreateLock(c.lock)
		holder := fixture.Job(ns, c.lock, c.lock)
		holder.Spec.BackoffLimit = &c.backoffLimit
		w.Create(holder)
		pod := runningPod(t, ns, holder.Name)
		fixture.Must(t, controlPlane.Client().Delete(t.Context(), pod))
		fixture.Must(t, setPhase(t.Context(), pod, corev1.PodFailed))
		w.Create(fixture.Job(ns, "after-"+c.lock, c.lock))
	}
	showPods()
	for _, c := range cases {
		w.AwaitJob(c.lock, "given a failure", func(j *batchv1.Job) bool { return j.Status.Failed == 1 })
	}
	revoke(t, ns, "revoked")

	for _, c := range cases {
		w.AwaitJob("after-"+c.lock, "waiting", fixture.Suspended)
	}
	const touchTime = 6 * time.Minute // Kubernetes has no setting that shortens the expectation
	for _, c := range cases {
		fixture.Must(t, fixture.PollWithin(t.Context(), touchTime, func(ctx context.Context) (bool, error) {
			holder := &batchv1.Job{}
			err := controlPlane.Client().Get(ctx, client.ObjectKey{Namespace: ns, Name: c.lock}, holder)
			return holder.Annotations[v1alpha1.TouchedAnnotation] != "", err
		}))
		fixture.AwaitEvent(t, controlPlane.Client(), ns, "LockHeldUp", c.report, client.MatchingFields{"regarding.name": "after-" + c.lock})
		runningPod(t, ns, "after-"+c.lock)
	}
}

// proxyControllerManager connects kube-controller-manager through a proxy until the test ends. It gets a service
// account, because the proxy can't pass on a client certificate.
func proxyControllerManager(t *testing.T, ns string) *faults.Proxy {
	t.Helper()
	const user = "system:kube-controller-manager"
	account := metav1.ObjectMeta{Namespace: ns, Name: "controller-manager"}
	create(t, &corev1.ServiceAccount{ObjectMeta: account})
	create(t, &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: ns},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: user},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: account.Namespace, Name: account.Name}},
	})
	direct, err := controlPlane.ServiceAccountKubeconfig(t.Context(), account.Namespace, account.Name)
	fixture.Must(t, err)
	inUse, err := controlPlane.UserKubeconfig(user)
	fixture.Must(t, err)
	proxy, err := faults.NewProxy(controlPlane.Config(), faults.NewRand(0, 0))
	fixture.Must(t, err)
	proxy.SetFaultsDisabled(true)
	fixture.Must(t, proxy.Kubeconfig(direct, inUse, proxy.Address()))
	t.Cleanup(func() {
		_, err := controlPlane.UserKubeconfig(user) // this restores the file
		fixture.Must(t, err)
		restartControllerManager(t)
		proxy.Stop()
	})
	restartControllerManager(t)
	create(t, fixture.Job(ns, "probe", ""))
	runningPod(t, ns, "probe") // its informers have synced
	return proxy
}

func restartControllerManager(t *testing.T) {
	t.Helper()
	controlPlane.ControllerManager.Kill()
	fixture.Must(t, controlPlane.ControllerManager.Start(context.WithoutCancel(t.Context())))
}

// revoke revokes the only hold of a lock.
func revoke(t *testing.T, ns, lock string) {
	t.Helper()
	fixture.Until(t, "the hold is revoked", func() bool {
		l := untilLock(t, ns, lock, func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
		l.Status.Holders[0].RevokeTime = new(metav1.NowMicro())
		return controlPlane.Client().Status().Update(t.Context(), l) == nil
	})
}
