package doctor

import (
	"context"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/timeline"
)

// checkCronJobs reports the CronJobs whose last attempt to create a run has failed, according to the events of
// the CronJob controller.
func (d *doctor) checkCronJobs(ctx context.Context, c *Check, cronJobs []*batchv1.CronJob) {
	if len(cronJobs) == 0 {
		return
	}
	events, err := inspect.List[*corev1.Event](ctx, d, &corev1.EventList{}, nil, d.scope, client.MatchingFields{"involvedObject.kind": "CronJob"})
	if !c.read("the events of CronJobs", err) {
		return
	}
	last := map[types.UID]*corev1.Event{}
	for _, e := range events {
		before := last[e.InvolvedObject.UID]
		if e.Reason == "SuccessfulCreate" && (before == nil || !timeline.LastSeen(*e).Before(timeline.LastSeen(*before))) ||
			e.Reason == "FailedCreate" && (before == nil || timeline.LastSeen(*e).After(timeline.LastSeen(*before))) {
			last[e.InvolvedObject.UID] = e
		}
	}
	for _, cron := range cronJobs {
		if e := last[cron.UID]; e != nil && e.Reason == "FailedCreate" && !ptr.Deref(cron.Spec.Suspend, false) {
			c.problemf("RunsNotCreated", "Fix the cause. Waiting Jobs count against a quota: limit them with distlock.dev/wait-timeout or concurrencyPolicy: Forbid.",
				"CronJob %s/%s can't create its runs: %s", cron.Namespace, cron.Name, e.Message)
		}
	}
}

// checkSkippedRuns reports the existing CronJobs whose latest runs were skipped.
func checkSkippedRuns(ctx context.Context, c *Check, inspector inspect.Client, u *diagnosis.Usage) {
	if len(u.CronJobs) == 0 {
		return
	}
	history, err := inspector.History(ctx, u.Lock)
	if !c.read("the history of DistLock "+u.Key.String(), err) || history == nil {
		return
	}
	for _, s := range history.Skipped {
		scheduled := slices.ContainsFunc(u.CronJobs, func(cron *batchv1.CronJob) bool {
			return strings.TrimPrefix(u.ObjectName("CronJob", cron), "CronJob/") == s.CronJob && !ptr.Deref(cron.Spec.Suspend, false)
		})
		switch {
		case s.Ended || !scheduled:
		case time.Now().Before(diagnosis.SkipsAreProblemUntil(s)):
			c.Problems = append(c.Problems, u.Skipped(s))
		default:
			c.Warnings = append(c.Warnings, u.Skipped(s))
		}
	}
}
