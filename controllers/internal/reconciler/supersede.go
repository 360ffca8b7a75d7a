package reconciler

// In a supersede group, only the newest Job needs to run, so the older waiters are ended (rule: newest wins). This file
// reads the groups before a decision, and carries out its plans afterwards. A Job is withheld if it must not be resumed
// in this reconcile, although it may hold the lock.

import (
	"context"
	"maps"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	clientevents "k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// addGroups adds the Jobs that may supersede each other, whatever their position. It returns the groups that have
// several Jobs, and all the Jobs that it found.
func (s *queueScan) addGroups(ctx context.Context) (groups [][]protocol.GroupMember, members []types.UID, err error) {
	for _, contenders := range s.index.ContestedGroups(s.lock.Key) {
		var group []protocol.GroupMember
		for _, entry := range contenders {
			if _, err := s.loadRequest(ctx, entry); err != nil {
				return nil, nil, err
			}
			if job := s.Jobs[entry.UID]; job != nil && protocol.JobGroup(job) == entry.Group {
				members = append(members, entry.UID)
				group = append(group, protocol.GroupMember{Object: job, Request: request.FromJob(job), FirstVersion: entry.FirstVersion, JobState: workload.StateOf(job)})
			}
		}
		if len(group) > 1 {
			groups = append(groups, group)
		}
	}
	return groups, members, nil
}

// ownersInUnknownGroups returns the owners of grouped Jobs that the watch has not delivered yet. Other Jobs in their
// groups may also be missing from the cache.
func (s *snapshot) ownersInUnknownGroups() (owners []string) {
	for _, r := range s.Observed.Requests {
		if job := s.Jobs[r.Ref.UID]; r.FirstVersion == queue.NotYetWatched && job != nil && protocol.JobGroup(job) != "" {
			owners = append(owners, r.Owner)
		}
	}
	return owners
}

// groupWriter carries out supersessions.
type groupWriter struct {
	cache    client.Reader
	events   clientevents.EventRecorder
	patcher  *JobPatcher
	jobs     *jobWriter
	requests *requestWriter
}

// apply carries out a decision's supersessions. It returns the decision with the Jobs as they were annotated, and the
// owners of the Jobs that must not start now.
func (w *groupWriter) apply(ctx context.Context, d decision) (_ *decision, withheld sets.Set[string], errs []error) {
	if len(d.Effects.Supersessions) > 0 {
		d.Jobs = maps.Clone(d.Jobs)
	}
	withheld = sets.New(d.ownersInUnknownGroups()...).Insert(d.Effects.AwaitingPredecessor...)
	for _, p := range d.Effects.Supersessions {
		withheld.Insert(p.Older...)
		if err := w.supersede(ctx, &d, p); err != nil || p.Blocked {
			withheld.Insert(protocol.JobOwner(p.Newest.GetName(), p.Newest.GetUID()))
			errs = append(errs, err)
		}
	}
	return &d, withheld, errs
}

func (w *groupWriter) supersede(ctx context.Context, d *decision, p protocol.Supersession) error {
	for _, annotation := range p.Annotations {
		job := d.Jobs[annotation.Job.GetUID()].DeepCopy()
		patch := append(objects.TestUnchanged(job, workload.StateOf(job).Suspended), objects.SetAnnotation(annotation.Key, annotation.Value))
		if err := w.patcher.Patch(ctx, job, patch); err != nil {
			return err
		}
		job.Annotations[annotation.Key] = annotation.Value
		d.Jobs[job.UID] = job // later patches test for this change
	}
	for _, req := range p.Waiters {
		job := d.Jobs[req.Ref.UID]
		by := "by Job " + p.Newest.GetName() + " while waiting for DistLock " + request.LockOf(job)
		w.requests.announceGiveUp(d, req, v1alpha1.ReasonSuperseded)
		if err := w.endWaiter(ctx, d, job, p.Newest, "superseded "+by); err != nil {
			return err
		}
		w.requests.recordGiveUp(d, req, v1alpha1.ReasonSuperseded)
		w.events.Eventf(job, d.view().LockSeenFrom(job.Namespace), corev1.EventTypeNormal, events.Superseded, "Supersede", "Superseded %s", by)
	}
	return nil
}

// endWaiter ends a waiting Job that a newer one has superseded.
func (w *groupWriter) endWaiter(ctx context.Context, d *decision, job *batchv1.Job, successor metav1.Object, message string) error {
	losesWork, err := supersessionLosesWork(ctx, w.cache, job, successor)
	if err != nil {
		return err
	}
	if !losesWork {
		return w.jobs.endWaiting(ctx, d, job, v1alpha1.ReasonSuperseded, message)
	}
	message += ". That Job belongs to another CronJob. " + remedy.ShareOrRename.Text(v1alpha1.SupersedeAnnotation)
	return w.jobs.end(ctx, job, batchv1.JobFailureTarget, v1alpha1.ReasonSuperseded, message)
}
