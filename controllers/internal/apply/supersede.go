package apply

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// applyGroups carries out the supersessions. It returns the owners of the Jobs that must not start now.
func (a *Applier) applyGroups(ctx context.Context, g *gather.Facts, e protocol.Effects) (withheld sets.Set[string], errs []error) {
	withheld = sets.New(g.InUnknownGroups()...).Insert(e.AwaitingPredecessor...)
	for _, p := range e.Supersessions {
		withheld.Insert(p.Older...)
		if err := a.supersede(ctx, g, p); err != nil || p.Blocked {
			withheld.Insert(protocol.JobOwner(p.Newest.GetName(), p.Newest.GetUID()))
			errs = append(errs, err)
		}
	}
	return withheld, errs
}

func (a *Applier) supersede(ctx context.Context, g *gather.Facts, p protocol.Supersession) error {
	for _, annotation := range p.Annotations {
		job := g.Jobs[annotation.Job.GetUID()].DeepCopy()
		patch := append(objects.Unchanged(job, objects.FactsOf(job).Suspended), objects.SetAnnotation(annotation.Key, annotation.Value))
		if err := a.PatchJob(ctx, job, patch); err != nil {
			return err
		}
		// Later patches test the Job as it was read before the decision, apart from this change.
		job.Annotations[annotation.Key], g.Jobs[job.UID] = annotation.Value, job
	}
	for _, r := range p.Waiters {
		job := g.Jobs[r.Ref.UID]
		by := "by Job " + p.Newest.GetName() + " while waiting for DistLock " + request.LockOf(job)
		if err := a.jobGivesUp(ctx, g, job, v1alpha1.ReasonSuperseded, "superseded "+by); err != nil {
			return err
		}
		a.noteGaveUp(g, r, v1alpha1.ReasonSuperseded)
		a.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Superseded, "Supersede", "Superseded %s", by)
	}
	return nil
}
