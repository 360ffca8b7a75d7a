package doctor

import (
	"context"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// checkRollback reports what must change before version 0.3.0 is installed again.
func (d *doctor) checkRollback(ctx context.Context, c *Check) {
	snapshot, err := inspect.Client{Client: d.Client, Warn: c.skipf}.Snapshot(ctx, string(d.scope))
	if !c.read("the locks", err) {
		return
	}
	for _, l := range snapshot.Locks {
		c.Problems = append(c.Problems, diagnosis.MalformedStatus(l)...)
	}
	for _, j := range snapshot.Jobs {
		if workload.IsActive(j) && !workload.IsUnguarded(j) && !hasTokenInTemplate(j) {
			c.problemf("JobNeedsPodGate", remedy.FinishJob.Text(),
				"Job %s/%s would get no new pods, because version 0.3.0 does not add the fencing token to pods", j.Namespace, j.Name)
		}
	}
	for _, claim := range snapshot.Claims {
		if lockclaim.HoldFor(claim) > 0 {
			c.warnf("HoldNeverEnds", remedy.EndReservation.Text(),
				"LockClaim %s/%s has an end time, which version 0.3.0 ignores", claim.Namespace, claim.Name)
		}
	}
	for _, cron := range snapshot.CronJobs {
		if !ptr.Deref(cron.Spec.Suspend, false) {
			c.warnf("CronJobActive", remedy.SuspendCronJob.Text(),
				"CronJob %s/%s can create a Job that would get no pods after the rollback", cron.Namespace, cron.Name)
		}
	}
	if len(d.selector.MatchLabels)+len(d.selector.MatchExpressions) > 0 {
		c.warnf("ScopeUnsupported", remedy.RemoveScope.Text(),
			"Version 0.3.0 serves every namespace, not only those that match %s", metav1.FormatLabelSelector(d.selector))
	}
}

func hasTokenInTemplate(j *batchv1.Job) bool {
	return slices.ContainsFunc(j.Spec.Template.Spec.Containers[0].Env, func(e corev1.EnvVar) bool { return e.Name == v1alpha1.TokenEnv })
}
