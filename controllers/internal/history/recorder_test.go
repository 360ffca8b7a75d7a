package history

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// A hold that could not be written is written once the CRD or the role exists, without a restart.
func TestRecorder_ResumesWhenCRDIsApplied(t *testing.T) {
	scheme := runtime.NewScheme()
	fixture.Must(t, v1alpha1.AddToScheme(scheme))
	forbidden := apierrors.NewForbidden(v1alpha1.GroupVersion.WithResource("lockhistories").GroupResource(), "ledger", nil)
	for _, rejection := range []error{&meta.NoKindMatchError{}, forbidden} {
		virtualtime.Run(t, func(t *testing.T) {
			lock := newLock(t).lock
			lock.Status.Holders = []v1alpha1.Hold{{Owner: "a", FencingToken: 99}}
			stored := fake.NewClientBuilder().WithScheme(scheme).WithObjects(lock).Build()
			var applied atomic.Bool
			api := interceptor.NewClient(stored, interceptor.Funcs{
				Get: func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, _ ...client.GetOption) error {
					if !applied.Load() {
						return rejection
					}
					return c.Get(ctx, key, o)
				},
			})
			r := New(api, stored, clock.RealClock{}, func() bool { return true })
			go func() { _ = r.Start(t.Context()) }() // it returns no error
			r.Observe(nil, lock, []metrics.HoldChange{{Owner: "a", Holder: "a", Token: 99, Since: time.Now()}})
			<-time.After(5 * writeInterval)
			history, key := &v1alpha1.LockHistory{}, client.ObjectKeyFromObject(lock)
			if err := stored.Get(t.Context(), key, history); !apierrors.IsNotFound(err) {
				t.Fatalf("despite %v, reading the history returns %v", rejection, err)
			}
			applied.Store(true)
			<-time.After(3 * writeInterval)
			fixture.Must(t, stored.Get(t.Context(), key, history))
		})
	}
}
