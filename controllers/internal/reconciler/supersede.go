package reconciler

import (
	"context"
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// addGroups adds the Jobs that may supersede each other, whatever their position.
func (r *Reconciler) addGroups(ctx context.Context, l *load) error {
	l.Observed.Groups = nil
	for _, contenders := range r.Index.ContestedGroups(l.Key) {
		var group []protocol.GroupMember
		for _, entry := range contenders {
			if _, err := r.requestOf(ctx, l, entry); err != nil {
				return err
			}
			if job := l.Jobs[entry.UID]; job != nil && protocol.JobGroup(job) == entry.Group {
				l.contested[entry.UID] = true
				group = append(group, protocol.GroupMember{Object: job, Request: request.FromJob(job), FirstVersion: entry.FirstVersion, JobState: jobstate.Of(job)})
			}
		}
		if len(group) > 1 {
			l.Observed.Groups = append(l.Observed.Groups, group)
		}
	}
	return nil
}

// ownersInUnknownGroups returns the owners of grouped Jobs that the watch has not delivered yet. Other Jobs in their
// groups may also be missing from the cache.
func (s *snapshot) ownersInUnknownGroups() (owners []string) {
	for _, r := range s.Observed.Requests {
		if job := s.Jobs[r.Ref.UID]; r.FirstVersion == notYetWatched && job != nil && protocol.JobGroup(job) != "" {
			owners = append(owners, r.Owner)
		}
	}
	return owners
}

// applyGroups carries out the supersessions. It returns the hold owner names of the Jobs that must not start now.
func (r *Reconciler) applyGroups(ctx context.Context, d *decision, e protocol.Effects) (withheld sets.Set[string], errs []error) {
	if len(e.Supersessions) > 0 {
		d.Jobs = maps.Clone(d.Jobs) // the decision's Jobs get the annotations that are stored below
	}
	withheld = sets.New(d.ownersInUnknownGroups()...).Insert(e.AwaitingPredecessor...)
	for _, p := range e.Supersessions {
		withheld.Insert(p.Older...)
		if err := r.supersede(ctx, d, p); err != nil || p.Blocked {
			withheld.Insert(protocol.JobOwner(p.Newest.GetName(), p.Newest.GetUID()))
			errs = append(errs, err)
		}
	}
	return withheld, errs
}

func (r *Reconciler) supersede(ctx context.Context, d *decision, p protocol.Supersession) error {
	for _, annotation := range p.Annotations {
		job := d.Jobs[annotation.Job.GetUID()].DeepCopy()
		patch := append(objects.TestUnchanged(job, jobstate.Of(job).Suspended), objects.SetAnnotation(annotation.Key, annotation.Value))
		if err := r.PatchJob(ctx, job, patch); err != nil {
			return err
		}
		// Update the snapshot's Job, so that later patches test for this change.
		job.Annotations[annotation.Key], d.Jobs[job.UID] = annotation.Value, job
	}
	for _, req := range p.Waiters {
		job := d.Jobs[req.Ref.UID]
		by := "by Job " + p.Newest.GetName() + " while waiting for DistLock " + request.LockOf(job)
		if err := r.endWaitingJob(ctx, d, job, v1alpha1.ReasonSuperseded, "superseded "+by); err != nil {
			return err
		}
		r.recordGiveUp(d, req, v1alpha1.ReasonSuperseded)
		r.Cluster.Events.Eventf(job, d.Stored, corev1.EventTypeNormal, events.Superseded, "Supersede", "Superseded %s", by)
	}
	return nil
}
