package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

const (
	// detailsTimeout limits the API requests for one lock's details. They can include two waits of diagnosis.ReleaseTime.
	detailsTimeout = 15 * time.Second
	// timelineSpan is how far the timeline on the page goes back.
	timelineSpan = 24 * time.Hour
)

// Details implements ui.Source.
func (b *Backend) Details(ctx context.Context, namespace, lock, owner string) (*ui.Details, error) {
	ctx, cancel := context.WithTimeout(ctx, detailsTimeout)
	defer cancel()
	d := &ui.Details{Namespace: namespace, Name: lock, Problems: []diagnosis.Problem{}}
	c := b.inspector(&d.Missing)
	selected := b.workloadOf(owner)
	if selected != nil {
		b.addWorkload(ctx, c, d, selected)
	}
	u, err := b.usage(ctx, c, types.NamespacedName{Namespace: namespace, Name: lock})
	switch {
	case err != nil && d.Workload == nil:
		return nil, inspect.ExplainOutage(err)
	case err != nil:
		d.Absent = whyAbsent(err)
		return d, nil
	}
	b.addLock(ctx, c, d, u)
	addQueue(d, u, owner)
	b.addHistory(ctx, c, d, u, owner, selected)
	return d, nil
}

// whyAbsent explains the error of reading a workload's lock. It gives no advice, because the workload's problems do if it
// still needs the lock.
func whyAbsent(err error) string {
	if missing, is := errors.AsType[*inspect.NotFoundError](err); is {
		if missing.Remedy == inspect.IdleKey {
			return "The lock does not exist at the moment. " + inspect.IdleKey + "."
		}
		return "The lock does not exist."
	}
	return fmt.Sprintf("The lock cannot be read: %v", inspect.ExplainOutage(err))
}

// addLock adds the state, the problems and the holders of a lock.
func (b *Backend) addLock(ctx context.Context, c inspect.Client, d *ui.Details, u *diagnosis.Usage) {
	report := c.Diagnose(ctx, u)
	d.State = inspect.State(u)
	d.Settings = inspect.Settings(u.Lock)
	d.CronJobs = inspect.CronJobs(u)
	d.Paused = u.Pause() != nil
	d.Problems = diagnosis.Distinct(append(d.Problems, inspect.Findings(u, report)...))
	if protocol.IsMarkedBehind(u.Lock) {
		d.Blocked = protocol.ErrBehindParent.Error()
	}
	if u.Lock.Spec.PerKey {
		b.addBusyKeys(ctx, c, d, u.Lock)
	}
	b.addHolders(ctx, d, u, report)
}

func (b *Backend) addBusyKeys(ctx context.Context, c inspect.Client, d *ui.Details, parent *v1alpha1.DistLock) {
	keys := filter(objectsOf[*v1alpha1.DistLock](b.locks), func(l *v1alpha1.DistLock) bool { return inspect.IsBusyKey(parent, l) })
	if !b.covers(parent.Namespace) {
		var err error
		if keys, _, err = c.NotableKeys(ctx, parent); err != nil {
			c.Warn("the busy keys cannot be read: %v", err)
			return
		}
	}
	d.IsParent = true
	d.AllBusyKeys = len(keys)
	d.BusyKeys = []ui.Lock{}
	for _, l := range keys[:min(len(keys), ui.PageSize)] {
		d.BusyKeys = append(d.BusyKeys, lockRow(diagnosis.Usages{}.Of(l).Summary(time.Time{})))
	}
}

// addHistory adds the timeline and the events, and what they say about the selection. object is nil unless that is a workload.
func (b *Backend) addHistory(ctx context.Context, c inspect.Client, d *ui.Details, u *diagnosis.Usage, owner string, object client.Object) {
	t, events, err := b.inspector(&d.NotRecorded).Timeline(ctx, u, timelineSpan)
	if err != nil {
		c.Warn("the history is incomplete: %v", err)
	}
	addEvents(d, events, owner)
	for i, cron := range d.CronJobs {
		summary := t.Summarize(strings.TrimPrefix(cron.Name, "CronJob/"))
		d.CronJobs[i].Value += "." + strings.Replace(summary, cron.Name+" since", " Since", 1) // the page has the name
	}
	var selected string
	switch cron, isCronJob := object.(*batchv1.CronJob); {
	case isCronJob:
		ofCronJob := t.ExplainCronJob(strings.TrimPrefix(u.ObjectName("CronJob", cron), "CronJob/"))
		d.Answer = strings.ReplaceAll(ofCronJob.Answer, "\n", " ")
		if len(ofCronJob.Entries) > 0 { // an empty chart would say that the lock has no holds or waits
			t = ofCronJob
		}
		if slices.ContainsFunc(workload.RunsOf(cron, u.Jobs), func(j *batchv1.Job) bool { return !request.IsScheduledRun(j) }) {
			d.Answer += " Manual runs are not counted."
		}
	case owner != "":
		t, selected = explainTo(d, t, requestsOn(u, b.now()), owner)
	}
	addTimeline(d, t, selected)
}

// usage returns a lock from the watches. It reads a lock in another namespace as describe does.
func (b *Backend) usage(ctx context.Context, c inspect.Client, key types.NamespacedName) (*diagnosis.Usage, error) {
	if b.covers(key.Namespace) {
		if u := b.snapshotWithGuests(ctx, c, key).Usages()[key]; u != nil && u.Lock != nil {
			return u, nil
		}
	}
	l := &v1alpha1.DistLock{}
	err := c.Get(ctx, key, l) // the watches may not have listed it yet
	if apierrors.IsNotFound(err) {
		return nil, c.NotFound(ctx, key)
	}
	if err != nil {
		return nil, err
	}
	usages, err := c.Usages(ctx, l)
	return usages.Of(l), err
}

// snapshotWithGuests returns the watched objects, and the requests for some locks from namespaces that are not watched.
func (b *Backend) snapshotWithGuests(ctx context.Context, c inspect.Client, locks ...types.NamespacedName) *diagnosis.Snapshot {
	s := b.snapshot()
	all := s.Locks
	s.Locks = filter(all, func(l *v1alpha1.DistLock) bool { return slices.Contains(locks, client.ObjectKeyFromObject(l)) })
	s.HasClaimsOf = nil // the watched claims are already judged
	if err := c.AddGuests(ctx, s); err != nil {
		c.Warn("requests from other namespaces are omitted: %v", err)
	}
	c.AddGoneClaims(ctx, s)
	s.Locks = all
	return s
}

func (b *Backend) addHolders(ctx context.Context, d *ui.Details, u *diagnosis.Usage, report inspect.Report) {
	d.Holders = []ui.Holder{}
	for _, h := range u.Lock.Status.Holders {
		a := u.Attribution(h.Owner, h.Ref)
		d.Holders = append(d.Holders, ui.Holder{
			Name: u.Name(h.Owner, h.Ref), Owner: h.Owner, Mode: inspect.HoldMode(u.Lock, h), Token: strconv.FormatInt(h.FencingToken, 10), Since: h.AcquireTime.Time,
			Summary: inspect.Summary(u, h.Owner, h.Ref), Person: cmp.Or(attribution.Person(a), u.Name(h.Owner, h.Ref)), Attribution: attributionOf(a),
			Revoked: h.RevokeTime != nil, ClaimGone: u.IsClaimGone(h), Revoking: revocationEffect(u, h), Outlook: report.Outlook[h.Owner], IsJob: protocol.IsJob(h.Ref),
		})
	}
	if len(d.Holders) > 0 {
		d.NoRevoke = b.whyNoRevoke(ctx, u.Key)
	}
}

// addQueue adds the first waiters, and the selected owner at any position.
func addQueue(d *ui.Details, u *diagnosis.Usage, owner string) {
	d.Queue = []ui.Waiter{}
	queue, others := u.Queue()
	rows := slices.Concat(queue, others)
	d.QueueTitle = inspect.QueueTitle(u, rows)
	for i, x := range rows {
		if i >= ui.PageSize && x.Owner != owner {
			d.MoreWaiting++
			continue
		}
		row := ui.Waiter{Name: inspect.Summary(u, x.Owner, x.Ref), Owner: x.Owner, Mode: inspect.Mode(x.Mode, x.Permits), Note: u.NoteOn(x), Attribution: attributionOf(u.Attribution(x.Owner, x.Ref))}
		if i < len(queue) {
			row.Place = fmt.Sprint(i + 1)
		}
		if !x.Since.IsZero() {
			row.Since = new(x.Arrival())
		}
		d.Queue = append(d.Queue, row)
	}
}

// addEvents adds the latest events of the lock and its Jobs, newest first.
func addEvents(d *ui.Details, events []corev1.Event, owner string) {
	d.Events = []ui.Event{}
	for _, e := range slices.Backward(events[max(len(events)-inspect.ShownEvents, 0):]) {
		d.Events = append(d.Events, ui.Event{
			Time: timeline.LastSeen(e), Reason: e.Reason, About: e.InvolvedObject.Kind + "/" + e.InvolvedObject.Name, Message: e.Message,
			Warning: e.Type == corev1.EventTypeWarning, Asked: owner != "" && strings.HasSuffix(owner, "/"+string(e.InvolvedObject.UID)),
		})
	}
}

// explainTo explains an owner's current or past wait, and returns the relevant part of the timeline. It also returns the
// name that the owner has there, or "".
func explainTo(d *ui.Details, t timeline.Timeline, requests []requester, owner string) (timeline.Timeline, string) {
	i := slices.IndexFunc(requests, func(r requester) bool { return r.Owner == owner })
	if i < 0 {
		d.Answer = "It was deleted or no longer requests this lock."
		part, found := t.Explain(attribution.NameOf(owner, nil))
		if found {
			d.Answer += " " + part.Answer
		}
		return part, attribution.NameOf(owner, nil)
	}
	r := requests[i]
	if d.Workload == nil { // which has the state
		d.Answer = r.Name + " " + r.state() + "."
	}
	if !strings.HasPrefix(r.object, "Job/") && !strings.HasPrefix(r.object, "LockClaim/") { // an application's name covers many holds
		return t, ""
	}
	part, _ := t.Explain(r.object)
	var latest timeline.Entry // its last hold or wait
	for _, e := range part.Entries {
		if e.Holder == r.object {
			latest = e
		}
	}
	if !latest.HeldSince.IsZero() {
		d.Answer = "" // the timeline's answer is more detailed
	}
	d.Answer = strings.TrimSpace(d.Answer + " " + part.Answer)
	return part, r.object
}

// addTimeline adds the picture and its text. Like the queue, both are limited, and include the selected holder at any position.
func addTimeline(d *ui.Details, t timeline.Timeline, selected string) {
	t, omitted := t.Limit(ui.PageSize, selected)
	if omitted > 0 {
		d.NotRecorded = append(d.NotRecorded, fmt.Sprintf("The timeline shows %d of %d entries. To see all, run: kubectl distlock timeline %s -n %s",
			len(t.Entries), len(t.Entries)+omitted, d.Name, d.Namespace))
	}
	if t.Incomplete != "" {
		d.NotRecorded = append(d.NotRecorded, t.Incomplete)
	}
	// The page shows both separately.
	t.Answer = ""
	t.Incomplete = ""
	var picture, narrowPicture strings.Builder
	_ = t.SVG(&picture) // writing to a Builder can't fail
	_ = t.NarrowSVG(&narrowPicture)
	d.Picture = picture.String()
	d.NarrowPicture = narrowPicture.String()
	d.Turns = []string{}
	for _, e := range t.Entries {
		d.Turns = append(d.Turns, t.Sentence(e)+".")
	}
}
