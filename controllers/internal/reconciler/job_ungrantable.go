package reconciler

// A scheduled run is ungrantable if its lock never grants its request, for example because the lock's name is
// misspelled. Correcting the CronJob does not change a run that exists. The run could wait indefinitely, and with
// concurrencyPolicy Forbid, no corrected run would be created (rule: repair).
//
// Before each decision, this file finds the annotations at fault in each such run. After protocol.RepairDelay, it polls
// the run's CronJob. Once that has changed one of those annotations, the request is marked as outdated, so the decision
// lets it give up, and the run fails.

import (
	"context"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// cronJobPollInterval is how often the CronJob of a run that can't be granted is read. No change of a CronJob enqueues a lock.
const cronJobPollInterval = 30 * time.Second

// addUngrantableRuns adds the runs whose CronJob is due for a check, regardless of their position.
func (s *queueScan) addUngrantableRuns(ctx context.Context) error {
	now := s.in.clock.Now()
	due, next := s.index.UngrantableRuns(s.lock.Key, now)
	if !next.IsZero() {
		s.in.recheckAfter(next.Sub(now))
	}
	for _, entry := range due {
		if s.postpone(entry) {
			continue
		}
		if _, err := s.loadRequest(ctx, entry); err != nil {
			return err
		}
	}
	return nil
}

// markOutdated returns the requests, with Outdated set for the waiting runs that must fail (rule: repair). It records in
// the queue index since when each run can't be granted.
func (r *jobStartReader) markOutdated(ctx context.Context, in *reader, lock lockSnapshot, waiters waitersSnapshot, atHub hubSnapshot) []protocol.Request {
	requests := slices.Clone(waiters.Requests)
	cronJobs := liveCronJobs{}
	for i, req := range requests {
		job := waiters.Jobs[req.Ref.UID]
		if job == nil || !request.IsScheduledRun(job) {
			continue
		}
		facts := protocol.StartFacts{Scheduled: true}
		if !req.Running { // a holder's request counts from the decision that ends its hold
			facts.Outdated = request.FromJob(job).Outdated
		}
		var atFault []string
		if _, holds := lock.State.Hold(req.Owner); !holds && !req.Running {
			atFault = annotationsAtFault(lock, atHub, req)
		}
		entry, _ := r.index.Find(lock.Key, job.UID)
		verdict, times := judgeWaiter(ctx, in, job, facts, atFault, entry.Ungrantable, cronJobs)
		if times != entry.Ungrantable {
			r.index.SetUngrantable(lock.Key, job.UID, times)
		}
		if verdict.Answer == protocol.FailAsOutdated {
			requests[i].Outdated = verdict.Why
		}
	}
	return requests
}

// annotationsAtFault returns the annotations for which a lock or its hub rejects a request. A key that its parent allows
// does not count as missing.
func annotationsAtFault(lock lockSnapshot, atHub hubSnapshot, r protocol.Request) []string {
	if lock.KeyToCreate != nil {
		return nil
	}
	atFault := lock.State.AnnotationsAtFault(r, lock.Key.Namespace)
	if atFault == nil && atHub.Available() {
		return protocol.AnnotationsAtFaultAtHub(atHub.Claims[r.Ref.UID])
	}
	return atFault
}

// judgeWaiter returns the verdict on a waiting run, and its updated times. It reads the CronJob only if that is due.
func judgeWaiter(
	ctx context.Context, in *reader, run *batchv1.Job, facts protocol.StartFacts, atFault []string, times queue.Ungrantable, cronJobs liveCronJobs,
) (protocol.StartVerdict, queue.Ungrantable) {
	now := in.clock.Now()
	if len(atFault) == 0 {
		return facts.Verdict(), queue.Ungrantable{}
	}
	if times.Since.IsZero() {
		times = queue.Ungrantable{Since: now, NextCheck: now.Add(protocol.RepairDelay)}
	}
	facts.Waiter = &protocol.UngrantableWaiter{AtFault: atFault, Lasted: now.Sub(times.Since)}
	verdict := facts.Verdict()
	if verdict.Answer == protocol.ReadCronJob && !times.NextCheck.After(now) {
		q := cronJobQuestion{run: run.UID, atFault: strings.Join(atFault, ",")}
		changed, err := in.findings.changedCronJobs.readOnce(in, q, func() ([]string, error) {
			return cronJobs.readChangedAnnotations(ctx, in.live, run, atFault)
		})
		if err != nil {
			log.FromContext(ctx).Error(err, "can't determine whether a waiting run is outdated; retrying soon", "job", run.Name)
		}
		facts.CronJob = &protocol.CronJobChange{Annotations: changed}
		verdict = facts.Verdict()
	}
	if verdict.Answer == protocol.GoOn && !times.NextCheck.After(now) {
		times.NextCheck = now.Truncate(cronJobPollInterval).Add(cronJobPollInterval) // the runs of a backlog share one read
	}
	in.recheckAfter(times.NextCheck.Sub(now))
	return verdict, times
}

// liveCronJobs has the CronJobs that one reconcile has read, by protocol.CronJobKey. Nil means gone or unreadable.
type liveCronJobs map[string]*batchv1.CronJob

// readChangedAnnotations returns the request annotations that a run's CronJob has changed. It also reads the whole run
// if an annotation at fault differs.
func (c liveCronJobs) readChangedAnnotations(ctx context.Context, live client.Reader, run *batchv1.Job, atFault []string) (changed []string, err error) {
	key := protocol.CronJobKey(run)
	if _, read := c[key]; !read {
		c[key], err = liveCronJob(ctx, live, run)
	}
	isAtFault := func(annotation string) bool { return slices.Contains(atFault, annotation) }
	if c[key] == nil || !slices.ContainsFunc(workload.DifferingAnnotations(run, c[key]), isAtFault) {
		return nil, err
	}
	whole, err := liveJob(ctx, live, protocol.JobRef(run.Name, run.UID), run.Namespace)
	if whole == nil {
		return nil, err
	}
	return workload.ChangedAnnotations(whole, c[key]), nil
}
