package lock_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// At the limit, a new key is rejected until an idle key is evicted.
func TestPerKey_LimitReached(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns, func(r *controllers.Reconciler) { r.MaxKeys = 2 })
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	p := newProgram(t, ns).Client
	first := holdOn(t, p, "orders.1")
	holdOn(t, p, "orders.2", lock.Shared())
	lockIn(t, ns, "other", v1alpha1.DistLockSpec{})
	lockIn(t, ns, "another", v1alpha1.DistLockSpec{})
	fixture.Must(t, holdOn(t, p, "another,other").Release(t.Context())) // the controller has seen the keys by now
	for _, names := range [][]string{{"orders.3"}, {"other", "orders.3"}} {
		_, err := p.AcquireAll(t.Context(), names, lock.Wait(time.Minute))
		if !errors.Is(err, lock.ErrTooManyKeys) || !strings.Contains(err.Error(), "--max-keys") {
			t.Fatalf("%q: %v", names, err)
		}
	}
	holdOn(t, p, "orders.2", lock.Shared())
	fixture.Must(t, first.Release(t.Context()))
	fixture.Until(t, "admitted", func() bool { return p.Do(t.Context(), "orders.3", nothing) == nil })
}

// An idle key is deleted after the configured retention.
func TestPerKey_Retention(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns, func(r *controllers.Reconciler) { r.KeyRetention = time.Second })
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	p := newProgram(t, ns).Client
	first := holdOn(t, p, "orders.1")
	fixture.Must(t, first.Release(t.Context()))
	fixture.Until(t, "deleted", func() bool {
		return apierrors.IsNotFound(admin.Get(t.Context(), types.NamespacedName{Namespace: ns, Name: "orders.1"}, &v1alpha1.DistLock{}))
	})
	wantEqual(t, "greater token", holdOn(t, p, "orders.1").Token() > first.Token(), true)
}

// A quota that allows no more keys is named in the error, with the remedy.
func TestPerKey_QuotaReached(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "orders", v1alpha1.DistLockSpec{PerKey: true})
	full := corev1.ResourceList{"count/distlocks.distlock.dev": resource.MustParse("1")}
	quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "distlock"}, Spec: corev1.ResourceQuotaSpec{Hard: full}}
	fixture.Must(t, admin.Create(t.Context(), quota))
	quota.Status = corev1.ResourceQuotaStatus{Hard: full, Used: full} // as the quota controller would
	fixture.Must(t, admin.Status().Update(t.Context(), quota))
	fixture.Until(t, "the quota is enforced", func() bool {
		probe := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "probe"}}
		err := admin.Create(t.Context(), probe, client.DryRunAll)
		return err != nil && strings.Contains(err.Error(), "exceeded quota")
	})
	err := newProgram(t, ns).Do(t.Context(), "orders.1", nothing, lock.Wait(time.Minute))
	if !errors.Is(err, lock.ErrTooManyKeys) || !strings.Contains(err.Error(), "exceeded quota: distlock") || !strings.Contains(err.Error(), "raise the ResourceQuota") {
		t.Errorf("got %v", err)
	}
}
