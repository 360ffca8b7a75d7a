package inspect

import (
	"cmp"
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
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// ShownEvents is the number of recent events that describe and the web UI show.
const ShownEvents = 15

// Events returns the controller's events about a lock and its Jobs, oldest first.
func (c Client) Events(ctx context.Context, l *v1alpha1.DistLock) ([]corev1.Event, error) {
	return c.events(ctx, l.Namespace, "source", v1alpha1.ControllerServiceAccount, func(e *corev1.Event) bool {
		related := e.Related != nil && e.Related.UID == l.UID
		return e.InvolvedObject.UID == l.UID || related
	})
}

func (c Client) events(ctx context.Context, namespace, field, value string, match func(*corev1.Event) bool) ([]corev1.Event, error) {
	list := &corev1.EventList{}
	err := c.List(ctx, list, client.InNamespace(namespace), client.MatchingFields{field: value})
	events := slices.DeleteFunc(list.Items, func(e corev1.Event) bool { return !match(&e) })
	for i, e := range events {
		events[i].Message = attribution.Localize(e.Message, timeline.LastSeen(e), time.Now())
	}
	slices.SortStableFunc(events, func(a, b corev1.Event) int { return timeline.LastSeen(a).Compare(timeline.LastSeen(b)) })
	return events, err
}

// Timeline builds the timeline of a lock for the given time before now. It also returns the lock's
// events. After an error, both have what could be read.
func (c Client) Timeline(ctx context.Context, u *diagnosis.Usage, since time.Duration) (timeline.Timeline, []corev1.Event, error) {
	omitted, reader := false, c
	reader.Warn = func(format string, args ...any) {
		omitted = true
		c.Warn(format, args...)
	}
	history, historyErr := reader.History(ctx, u.Lock)
	events, eventsErr := c.Events(ctx, u.Lock)
	now := time.Now()
	sources := timeline.Sources{Usage: u, History: history, HistoryUnread: omitted || historyErr != nil, Events: events, Pending: c.pendingRuns(ctx, u)}
	t := timeline.Build(sources, now.Add(-since), now)
	return t, events, cmp.Or(historyErr, c.tolerate("events", eventsErr))
}

// pendingRuns returns the scheduled runs of a lock for which IsPending holds.
func (c Client) pendingRuns(ctx context.Context, u *diagnosis.Usage) sets.Set[types.UID] {
	pending := sets.New[types.UID]()
	for _, j := range u.Jobs {
		if request.IsScheduledRun(j) && c.IsPending(ctx, j) {
			pending.Insert(j.UID)
		}
	}
	return pending
}

// IsPending reports whether a Job should be running, but has no running pod. If its pods can't be read, it is pending for
// having no ready one.
func (c Client) IsPending(ctx context.Context, j *batchv1.Job) bool {
	if !workload.IsActive(j) || workload.IsWaiting(j) || workload.StateOf(j).HasReadyPod {
		return false
	}
	pods, _ := List[*corev1.Pod](ctx, c, &corev1.PodList{}, nil, client.InNamespace(j.Namespace), client.MatchingLabels{batchv1.ControllerUidLabel: string(j.UID)}, NotTerminated)
	return !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return hasStarted(*pod) })
}

// StartupLocks returns the names of the locks in a namespace that a starting pod is requesting, or has held according to
// their histories. After an error, it has those that could be read.
func (c Client) StartupLocks(ctx context.Context, namespace string) (sets.Set[string], error) {
	names := sets.New[string]()
	claims, claimsErr := List[*v1alpha1.LockClaim](ctx, c, &v1alpha1.LockClaimList{}, nil, client.InNamespace(namespace))
	for _, claim := range claims {
		if _, isStartup := lockclaim.StartupOf(claim); isStartup {
			names.Insert(protocol.LockNames(claim.Spec.LockName)...)
		}
	}
	histories, historiesErr := List[*v1alpha1.LockHistory](ctx, c, &v1alpha1.LockHistoryList{}, nil, client.InNamespace(namespace))
	for _, h := range histories {
		if slices.ContainsFunc(h.Turns, isStartup) {
			names.Insert(h.Name)
		}
	}
	return names, cmp.Or(claimsErr, historiesErr)
}

// isStartup reports whether a hold was that of a starting pod. One that expired has no end reason.
func isStartup(t v1alpha1.PastTurn) bool {
	declaresPod := t.Attribution != nil && strings.HasPrefix(t.Attribution.DeclaredUser, "Pod/")
	return t.EndReason != "" || declaresPod
}

// History returns what the controller has recorded about a lock, or nil.
func (c Client) History(ctx context.Context, l *v1alpha1.DistLock) (*v1alpha1.LockHistory, error) {
	h := &v1alpha1.LockHistory{}
	err := c.Get(ctx, client.ObjectKeyFromObject(l), h)
	switch {
	case err == nil && IsHistoryOf(h, l):
		return h, nil
	case meta.IsNoMatchError(err):
		c.Warn("the LockHistory CRD is missing, so only existing Jobs, claims and events are shown: apply the CRDs of this version")
		return nil, nil
	}
	return nil, c.tolerate("LockHistories", client.IgnoreNotFound(err))
}

// IsHistoryOf reports whether a history belongs to a lock, and not to an earlier one with its name.
func IsHistoryOf(h *v1alpha1.LockHistory, l *v1alpha1.DistLock) bool {
	return slices.ContainsFunc(h.OwnerReferences, func(o metav1.OwnerReference) bool { return o.UID == l.UID })
}
