package reconciler

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// slowCluster takes longer than slowReads for each list, and stores the lock's status.
type slowCluster struct{ *jobCluster }

func (a slowCluster) List(ctx context.Context, into client.ObjectList, opts ...client.ListOption) error {
	a.advance(2 * slowReads)
	return a.jobCluster.List(ctx, into, opts...)
}

func (a slowCluster) Status() client.SubResourceWriter {
	return lockStatusWriter{jobStatusWriter{cluster: a.jobCluster}}
}

type lockStatusWriter struct{ jobStatusWriter }

func (w lockStatusWriter) Update(_ context.Context, o client.Object, _ ...client.SubResourceUpdateOption) error {
	o.(*v1alpha1.DistLock).DeepCopyInto(w.cluster.lock)
	return nil
}

// A stored decision is reported, however slow its reads were. Another attempt would find nothing new to report.
func TestReconcile_HandoverAfterSlowReads(t *testing.T) {
	a := newJobCluster()
	a.reconciler.metrics = a.reconciler.jobs.patcher.Metrics
	a.reconciler.hubs.hubs = &hub.Hubs{}
	a.reconciler.cluster.Client = slowCluster{a}
	a.reconciler.cluster.Live = slowCluster{a}
	a.arrive("finished", time.Minute)
	a.grant("finished")
	a.resume(a.jobs["finished"])
	a.jobs["finished"].Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}
	a.arrive("next", time.Second)
	a.jobs["next"].Spec.Template.Labels = map[string]string{v1alpha1.GatedLabel: "true"}

	var logged strings.Builder
	logger := funcr.New(func(_, line string) { logged.WriteString(line + "\n") }, funcr.Options{})
	_, err := a.reconciler.reconcile(log.IntoContext(t.Context(), logger), a.key)
	fixture.Must(t, err)

	for _, decision := range []string{"released", "granted"} {
		if !strings.Contains(logged.String(), `"msg"="`+decision+`"`) {
			t.Errorf("the log lacks %q:\n%s", decision, &logged)
		}
	}
}
