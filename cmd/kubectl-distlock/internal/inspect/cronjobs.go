package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// exceededQuota is how the API server says that a ResourceQuota is full. An event keeps only the text of that error.
const exceededQuota = "is forbidden: exceeded quota: "

// RunsNotCreated reports the CronJobs whose last attempt to create a run has failed, according to the events of
// the CronJob controller.
func (c Client) RunsNotCreated(ctx context.Context, namespace string, cronJobs []*batchv1.CronJob) (found []diagnosis.Problem, err error) {
	if len(cronJobs) == 0 {
		return nil, nil
	}
	events, err := List[*corev1.Event](ctx, c, &corev1.EventList{}, nil, client.InNamespace(namespace), client.MatchingFields{"involvedObject.kind": "CronJob"})
	if err != nil {
		return nil, err
	}
	last := map[types.UID]*corev1.Event{}
	for _, e := range events {
		before := last[e.InvolvedObject.UID]
		newestSuccess := e.Reason == "SuccessfulCreate" && (before == nil || !timeline.LastSeen(*e).Before(timeline.LastSeen(*before)))
		newestFailure := e.Reason == "FailedCreate" && (before == nil || timeline.LastSeen(*e).After(timeline.LastSeen(*before)))
		if newestSuccess || newestFailure {
			last[e.InvolvedObject.UID] = e
		}
	}
	for _, cron := range cronJobs {
		if e := last[cron.UID]; e != nil && e.Reason == "FailedCreate" && !ptr.Deref(cron.Spec.Suspend, false) {
			message := fmt.Sprintf("CronJob %s/%s can't create its runs: %s", cron.Namespace, cron.Name, e.Message)
			advice := remedy.AllowRuns
			if strings.Contains(e.Message, exceededQuota) {
				advice = remedy.FitRunsInQuota
			}
			found = append(found, diagnosis.Problem{Reason: diagnosis.RunsNotCreated, Message: message, Remedy: advice.Text()})
		}
	}
	return found, nil
}

// SkippedRuns reports the existing CronJobs whose latest runs were skipped.
func (c Client) SkippedRuns(ctx context.Context, u *diagnosis.Usage) (r Report, err error) {
	if len(u.CronJobs) == 0 || u.Lock == nil {
		return r, nil
	}
	history, err := c.History(ctx, u.Lock)
	if err != nil || history == nil {
		return r, err
	}
	for _, s := range history.Skipped {
		scheduled := slices.ContainsFunc(u.CronJobs, func(cron *batchv1.CronJob) bool {
			return strings.TrimPrefix(u.ObjectName("CronJob", cron), "CronJob/") == s.CronJob && !ptr.Deref(cron.Spec.Suspend, false)
		})
		switch {
		case s.Ended || !scheduled:
		case c.Clock.Now().Before(diagnosis.SkipsAreProblemUntil(c.alertAfterSource(ctx, u.Lock), s)):
			r.Problems = append(r.Problems, u.Skipped(s, history.Runs, c.Clock.Now()))
		default:
			r.Warnings = append(r.Warnings, u.Skipped(s, history.Runs, c.Clock.Now()))
		}
	}
	return r, nil
}

// alertAfterSource returns the lock whose alert threshold applies to l, or l if that lock can't be read.
func (c Client) alertAfterSource(ctx context.Context, l *v1alpha1.DistLock) *v1alpha1.DistLock {
	key := diagnosis.AlertAfterSource(l)
	source := &v1alpha1.DistLock{}
	if key.Name == l.Name || c.Get(ctx, key, source) != nil {
		return l
	}
	return source
}
