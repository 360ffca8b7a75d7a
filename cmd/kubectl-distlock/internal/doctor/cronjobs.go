package doctor

import (
	"context"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// recentHistory is how long after its last use of a lock a CronJob is expected to request it.
const recentHistory = 7 * 24 * time.Hour

// checkFormerUsers warns about the CronJobs that appear in a lock's recent history and no longer request it.
func (d *doctor) checkFormerUsers(ctx context.Context, c *Check) {
	histories, err := inspect.List[*v1alpha1.LockHistory](ctx, d, &v1alpha1.LockHistoryList{}, nil, d.scope)
	if meta.IsNoMatchError(err) || !c.read("the LockHistories", err) || len(histories) == 0 { // another check reports a missing CRD
		return
	}
	used := map[types.NamespacedName][]types.NamespacedName{} // locks by CronJob
	for _, h := range histories {
		for cron := range recentCronJobs(h) {
			used[cron] = append(used[cron], client.ObjectKeyFromObject(h))
		}
	}
	cronJobs, err := inspect.List[*batchv1.CronJob](ctx, d, &batchv1.CronJobList{}, nil, d.scope)
	c.read("the CronJobs", err)
	for _, cron := range cronJobs {
		key := client.ObjectKeyFromObject(cron)
		for _, lock := range used[key] {
			if slices.Contains(workload.LocksNamedBy(cron), lock) || d.injectsLocks(ctx, cron.Namespace) {
				continue
			}
			c.warnf("LockNoLongerRequested", remedy.RestoreRequest.Text(strings.TrimPrefix(lock.String(), cron.Namespace+"/")),
				"CronJob %s has used DistLock %s in the last week and no longer requests it, so its runs can overlap the lock's holders", key, lock)
		}
	}
}

// recentCronJobs returns the CronJobs whose scheduled runs have recently held a lock, or were skipped for it.
func recentCronJobs(h *v1alpha1.LockHistory) sets.Set[types.NamespacedName] {
	found := sets.New[types.NamespacedName]()
	add := func(cronJob string, at metav1.Time) {
		if cronJob != "" && time.Since(at.Time) < recentHistory {
			namespace, name := protocol.SplitLock(cronJob, h.Namespace) // it has the form of a lock reference
			found.Insert(types.NamespacedName{Namespace: namespace, Name: name})
		}
	}
	for _, turn := range h.Turns {
		add(diagnosis.CronJobOf(turn.Holder), turn.HeldSince)
	}
	for _, s := range h.Skipped {
		add(s.CronJob, s.Last)
	}
	return found
}

// injectsLocks reports whether a namespace's Jobs can get their lock from a policy instead of their CronJob.
func (d *doctor) injectsLocks(ctx context.Context, name string) bool {
	namespace := &corev1.Namespace{}
	return d.Get(ctx, types.NamespacedName{Name: name}, namespace) == nil && namespace.Labels[v1alpha1.InjectedLocksLabel] == "true"
}
