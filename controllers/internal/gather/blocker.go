package gather

import (
	"context"
	"errors"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// StuckIndex indexes the cached pods that can't run by the UID of their Job.
const StuckIndex = "distlock-stuck"

// StuckPodOf is the function of StuckIndex.
func StuckPodOf(o client.Object) []string {
	if owner := metav1.GetControllerOfNoCopy(o); owner != nil && diagnosis.PodProblem(o.(*corev1.Pod)) != "" {
		return []string{string(owner.UID)}
	}
	return nil
}

// Blocker is a diagnosis, and whether it has lasted long enough for a warning.
type Blocker struct {
	diagnosis.Blocker
	Persistent bool
}

// explanationLasts is how long the events of a Job without a pod are cached.
const explanationLasts = time.Minute

// FindBlocker diagnoses a decided lock. Without waiters, only a holder that can't run is a blocker.
func (r *Reader) FindBlocker(ctx context.Context, g *Facts, e protocol.Effects) Blocker {
	b := r.diagnose(ctx, g, e)
	observed, why, known := r.Seen.BlockerAge(g.Lock.UID, b.Key())
	if b.Reason == diagnosis.ForStart && g.Jobs[b.Hold.Ref.UID].Status.Active == 0 {
		if known >= explanationLasts {
			why = r.whyNoPod(ctx, g.Jobs[b.Hold.Ref.UID])
			r.Seen.ExplainBlocker(g.Lock.UID, why)
		}
		b.Detail += why
	}
	left := diagnosis.Grace - max(b.Lasts, observed)
	if b.Detail != "" {
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, left)
	}
	return Blocker{b, b.Detail != "" && left <= 0}
}

func (r *Reader) diagnose(ctx context.Context, g *Facts, e protocol.Effects) diagnosis.Blocker {
	contended := len(e.Waiting)+len(e.Deferred) > 0
	switch {
	case len(e.Waiting) == 0, errors.Is(e.Why, protocol.ErrHeld):
	case errors.Is(e.Why, protocol.ErrClosed):
		return diagnosis.Blocker{Reason: diagnosis.ForCooldown}
	case errors.Is(e.Why, protocol.ErrTokenBehind), errors.Is(e.Why, protocol.ErrAtHub) && g.AtHub.needsAttention(g.Key, e.Waiting[0], r.Clock.Now()):
		return diagnosis.Blocker{Reason: diagnosis.ForHub, Detail: e.Why.Error()}
	case errors.Is(e.Why, protocol.ErrAtHub):
		return diagnosis.Blocker{Reason: diagnosis.ForHub}
	default:
		return diagnosis.Blocker{Reason: diagnosis.ForRepair}
	}
	for _, h := range g.Lock.Status.Holders {
		b := r.observeHolder(ctx, g, h).Blocker(r.Clock.Now())
		if b.Reason == diagnosis.ForStart || contended && (b.Detail != "" || b.Reason != diagnosis.ForHolder) {
			return b
		}
	}
	return diagnosis.Blocker{Reason: diagnosis.ForHolder}
}

// observeHolder describes a hold without sending a request.
func (r *Reader) observeHolder(ctx context.Context, g *Facts, h v1alpha1.Hold) diagnosis.Holder {
	holder := diagnosis.Holder{Hold: h, Held: g.Observed.Holds[h.Owner].Held}
	if h.Ref == nil {
		return holder
	}
	uid := h.Ref.UID
	holder.Job, holder.Claim, holder.Pods, holder.LatePods = g.Jobs[uid], g.Claims[uid], g.PodsLeft[uid], g.LatePods[uid]
	if holder.Job == nil || len(holder.Pods) > 0 {
		return holder
	}
	if holder.Job.Status.Active == 0 {
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, diagnosis.Grace-holder.Held)
	}
	var stuck corev1.PodList
	if r.Client.List(ctx, &stuck, client.InNamespace(holder.Job.Namespace), client.MatchingFields{StuckIndex: string(uid)}, client.UnsafeDisableDeepCopy) == nil {
		holder.Pods = stuck.Items
	}
	return holder
}

// whyNoPod returns the last event that says why a Job could not be started, or why a pod of
// it could not be created. For example, a quota or the Pod Security Standards may refuse
// it.
func (r *Reader) whyNoPod(ctx context.Context, job *batchv1.Job) string {
	var said eventsv1.EventList
	if err := r.Live.List(ctx, &said, client.InNamespace(job.Namespace),
		client.MatchingFields{"regarding.uid": string(job.UID)}); err != nil {
		log.FromContext(ctx).Error(err, "can't determine why a Job has no pod", "job", job.Name)
		return ""
	}
	var last *eventsv1.Event
	for i := range said.Items {
		e := &said.Items[i]
		if diagnosis.ExplainsNoPod(e.Reason) && (last == nil || objects.VersionOf(e) > objects.VersionOf(last)) {
			last = e
		}
	}
	if last == nil {
		return ""
	}
	return ": " + last.Note
}
