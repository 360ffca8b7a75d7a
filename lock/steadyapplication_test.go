package lock_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fixture/inprocess"
	"github.com/distlock-dev/distlock/lock"
)

// Two replicas release the holds of finished Jobs and start the next Job, while a client keeps writing their semaphore. Each
// list of a Job's pods outlasts the client's lull, so an attempt that repeats one conflicts even on a fast machine.
func TestSteadyApplication_FinishedJobsRelease(t *testing.T) {
	t.Parallel()
	const jobs = 3
	ns := namespace(t)
	in := fixture.In(t, admin, ns)
	lockIn(t, ns, "db", v1alpha1.DistLockSpec{Capacity: new(int32(jobs + 1)), LeaseDurationSeconds: fixture.SteadyLeaseSeconds})
	for range 2 {
		startControllerWithSlowPodLists(t, ns)
	}
	var pods []*corev1.Pod
	for i := range jobs {
		job := in.CreateJob(fixture.Job(ns, fmt.Sprint("batch-", i), "db"))
		pods = append(pods, awaitPodOf(t, job))
	}
	turns := newProgram(t, ns).useSteadily("db")
	fixture.Until(t, "the application is using the lock", func() bool { return turns.Load() >= 5 })

	for _, pod := range pods {
		fixture.Must(t, admin.Status().Patch(t.Context(), pod, client.RawPatch(types.MergePatchType, []byte(`{"status":{"phase":"Succeeded"}}`))))
	}
	in.AwaitLock("db", "released by the Jobs", func(l *v1alpha1.DistLock) bool {
		return !slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return protocol.IsJob(h.Ref) })
	})
	awaitPodOf(t, in.CreateJob(fixture.Job(ns, "next", "db")))
	before := turns.Load()
	fixture.Until(t, "the application continues", func() bool { return turns.Load() > before })
}

func awaitPodOf(t *testing.T, job *batchv1.Job) *corev1.Pod {
	t.Helper()
	anyPod := func(*corev1.Pod) bool { return true }
	return fixture.AwaitAny(t, admin, job.Namespace, "created", anyPod, client.MatchingLabels{batchv1.ControllerUidLabel: string(job.UID)})
}

// useSteadily acquires and releases a lock in a loop until the test ends. It returns the count of its holds.
func (p *program) useSteadily(name string) *atomic.Int64 {
	ctx := p.t.Context()
	turns := &atomic.Int64{}
	count := func(context.Context, *lock.Hold) error {
		turns.Add(1)
		return nil
	}
	var loop sync.WaitGroup
	p.t.Cleanup(loop.Wait)
	loop.Go(func() {
		for ctx.Err() == nil {
			if err := p.Do(ctx, name, count); err != nil && ctx.Err() == nil {
				p.t.Errorf("the application: %v", err)
				return
			}
		}
	})
	return turns
}

// startControllerWithSlowPodLists is startController with latency for each list of a Job's pods.
func startControllerWithSlowPodLists(t *testing.T, ns string) {
	t.Helper()
	account, err := controlPlane.ControllerConfig(t.Context())
	fixture.Must(t, err)
	account.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(req *http.Request) (*http.Response, error) {
			if strings.Contains(req.URL.Query().Get("labelSelector"), batchv1.ControllerUidLabel+"=") {
				faults.Pause(req.Context(), 2*protocol.MaxLull)
			}
			return next.RoundTrip(req)
		})
	})
	inprocess.Start(t, account, inprocess.Options{Namespaces: []string{ns}})
}
