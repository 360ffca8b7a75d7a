package reconciler

import (
	"context"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
)

// cronJobChange is what has happened to a CronJob since it created a run.
type cronJobChange struct {
	edited    bool // it has another pod spec
	suspended bool
}

// readCronJobChange reads the CronJob of a scheduled run from the API server. It also reads the whole run if their pod
// specs differ. It uses a list, for which the controller already has the permission.
func readCronJobChange(ctx context.Context, live client.Reader, run *batchv1.Job) (change cronJobChange, err error) {
	owner := request.CronJobOf(run)
	var found batchv1.CronJobList
	if err := live.List(ctx, &found, client.InNamespace(run.Namespace), client.MatchingFields{metav1.ObjectNameField: owner.Name}); err != nil {
		return change, fmt.Errorf("reading CronJob %s/%s: %w", run.Namespace, owner.Name, err)
	}
	if len(found.Items) == 0 || found.Items[0].UID != owner.UID {
		return change, nil // the garbage collector deletes or orphans the run
	}
	cron := &found.Items[0]
	change.suspended = ptr.Deref(cron.Spec.Suspend, false)
	if !objects.MayBeOutdated(run, cron) {
		return change, nil
	}
	whole, err := liveJob(ctx, live, protocol.JobRef(run.Name, run.UID), run.Namespace)
	change.edited = whole != nil && objects.IsOutdated(whole, cron)
	return change, err
}

// whyRunFails returns why a scheduled run fails as outdated at its grant, or "" if it starts. mustBeCurrent is true with
// if-outdated: Fail, and yielded is the result of hasYielded.
func whyRunFails(change cronJobChange, mustBeCurrent, yielded bool) string {
	switch {
	case change.edited && mustBeCurrent:
		return "the CronJob's pod spec was changed while the run was waiting"
	case change.suspended && mustBeCurrent:
		return "the CronJob was suspended while the run was waiting"
	case change.edited && yielded:
		return "the CronJob's runs could not start, and its pod spec was changed since"
	}
	return ""
}

// failIfOutdated fails a scheduled run that must not start, and then returns ErrStale. Otherwise it reports whether the
// run has an earlier pod spec than its CronJob. Call it after the grant, so that every change by the previous holder is
// visible.
func (w *jobWriter) failIfOutdated(ctx context.Context, d *decision, job *batchv1.Job) (outdated bool, err error) {
	if !request.IsScheduledRun(job) {
		return false, nil
	}
	change, err := readCronJobChange(ctx, w.cluster.Live, job)
	mustBeCurrent := request.FromJob(job).FailsIfOutdated
	if err != nil && mustBeCurrent {
		return false, err
	}
	if err != nil {
		log.FromContext(ctx).Error(err, "can't determine whether a run is outdated; starting it", "job", job.Name)
		return false, nil
	}
	if why := whyRunFails(change, mustBeCurrent, hasYielded(w.index, d.Key, job)); why != "" {
		return true, w.failOutdated(ctx, d, job, why)
	}
	return change.edited, nil
}

func (w *jobWriter) failOutdated(ctx context.Context, d *decision, run *batchv1.Job, why string) error {
	if err := w.end(ctx, run, batchv1.JobFailureTarget, v1alpha1.ReasonOutdated, why); err != nil {
		return err
	}
	w.patcher.Metrics.CountGivenUp(d.Stored, v1alpha1.ReasonOutdated)
	cronJob := request.CronJobOf(run).Name
	manualRun := fmt.Sprintf("%s-%.8s", cronJob, run.UID) // no longer than the name of a scheduled run
	w.warnOutdated(run, "Failed Job %s, because %s. %s", run.Name, why, remedy.RunManually.Text(run.Namespace, manualRun, cronJob))
	return ErrStale
}

// warnOutdated records an event on a run, and on its CronJob, which outlives it.
func (w *jobWriter) warnOutdated(run *batchv1.Job, note string, args ...any) {
	cron := objects.CronJobReference(run)
	w.cluster.Events.Eventf(run, cron, corev1.EventTypeWarning, events.OutdatedRun, "Grant", note, args...)
	w.cluster.Events.Eventf(cron, run, corev1.EventTypeWarning, events.OutdatedRun, "Grant", note, args...)
}
