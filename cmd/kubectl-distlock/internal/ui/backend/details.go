package backend

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// detailsTimeout limits the API requests for one lock's details.
	detailsTimeout = 10 * time.Second
	// timelineSpan is how far the timeline on the page goes back.
	timelineSpan = 24 * time.Hour
)

// Details implements ui.Source.
func (b *Backend) Details(ctx context.Context, namespace, lock, owner string) (*ui.Details, error) {
	ctx, cancel := context.WithTimeout(ctx, detailsTimeout)
	defer cancel()
	d := &ui.Details{Namespace: namespace, Name: lock}
	c := b.inspector(&d.Missing)
	u, err := b.usage(ctx, c, types.NamespacedName{Namespace: namespace, Name: lock})
	if err != nil {
		return nil, err
	}
	d.State = inspect.State(u)
	d.Settings = inspect.Settings(u.Lock)
	d.CronJobs = inspect.CronJobs(u)
	d.Paused = u.Pause() != nil
	b.addHolders(ctx, d, u, c.Diagnose(ctx, u))
	addQueue(d, u, owner)
	t, events, err := b.inspector(&d.NotRecorded).Timeline(ctx, u, timelineSpan)
	if err != nil {
		c.Warn("the history is incomplete: %v", inspect.Explain(err))
	}
	addEvents(d, events, owner)
	for i, cron := range d.CronJobs {
		summary := t.Summarize(strings.TrimPrefix(cron.Name, "CronJob/"))
		d.CronJobs[i].Value += "." + strings.Replace(summary, cron.Name+" since", " Since", 1) // the page has the name
	}
	var selected string
	if owner != "" {
		t, selected = explainTo(d, t, requestsOn(u, b.clock.Now()), owner)
	}
	addTimeline(d, t, selected)
	return d, nil
}

// usage returns a lock from the watches, with the requests from namespaces that they don't cover.
func (b *Backend) usage(ctx context.Context, c inspect.Client, key types.NamespacedName) (*diagnosis.Usage, error) {
	s := b.snapshot()
	locks := s.Locks
	s.Locks = filter(s.Locks, func(l *v1alpha1.DistLock) bool { return client.ObjectKeyFromObject(l) == key })
	s.HasAllLocks = false
	if len(s.Locks) == 0 {
		return nil, c.NotFound(ctx, key)
	}
	if err := c.AddGuests(ctx, s); err != nil {
		c.Warn("requests from other namespaces are omitted: %v", inspect.Explain(err))
	}
	s.Locks = locks // for wait cycles
	return s.Usages()[key], nil
}

func (b *Backend) addHolders(ctx context.Context, d *ui.Details, u *diagnosis.Usage, report inspect.Report) {
	d.Holders = []ui.Holder{}
	d.Problems = append([]diagnosis.Problem{}, report.Problems...)
	for _, h := range u.Lock.Status.Holders {
		a := u.Attribution(h.Owner, h.Ref)
		d.Holders = append(d.Holders, ui.Holder{
			Name: u.Name(h.Owner, h.Ref), Owner: h.Owner, Mode: inspect.HoldMode(u.Lock, h), Token: strconv.FormatInt(h.FencingToken, 10), Since: h.AcquireTime.Time,
			Summary: inspect.Summary(u, h.Owner, h.Ref), Person: cmp.Or(attribution.Person(a), u.Name(h.Owner, h.Ref)), Attribution: attributionOf(a),
			Revoked: h.RevokeTime != nil, Revoking: revocationEffect(h), Outlook: report.Outlook[h.Owner], IsJob: protocol.IsJob(h.Ref),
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
	d.Waiting = len(queue) + len(others)
	for i, x := range append(queue, others...) {
		if i >= ui.PageSize && x.Owner != owner {
			continue
		}
		row := ui.Waiter{Name: inspect.Summary(u, x.Owner, x.Ref), Owner: x.Owner, Mode: inspect.Mode(x.Mode, x.Permits), Note: x.Note, Attribution: attributionOf(u.Attribution(x.Owner, x.Ref))}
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
func explainTo(d *ui.Details, t timeline.Timeline, requests []ui.Request, owner string) (timeline.Timeline, string) {
	i := slices.IndexFunc(requests, func(r ui.Request) bool { return r.Owner == owner })
	if i < 0 {
		d.Answer = "It was deleted or no longer requests this lock."
		part, found := t.Explain(attribution.NameOf(owner, nil))
		if found {
			d.Answer += " " + part.Answer
		}
		return part, attribution.NameOf(owner, nil)
	}
	r := requests[i]
	d.Answer = r.Name + " " + r.State + "."
	if !strings.HasPrefix(r.Object, "Job/") && !strings.HasPrefix(r.Object, "LockClaim/") { // an application's name covers many holds
		return t, ""
	}
	part, _ := t.Explain(r.Object)
	var latest timeline.Entry // its last hold or wait
	for _, e := range part.Entries {
		if e.Holder == r.Object {
			latest = e
		}
	}
	if !latest.HeldSince.IsZero() {
		d.Answer = "" // the timeline's answer is more detailed
	}
	d.Answer = strings.TrimSpace(d.Answer + " " + part.Answer)
	return part, r.Object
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
	var picture strings.Builder
	_ = t.SVG(&picture) // writing to a Builder can't fail
	d.Picture = picture.String()
	d.Turns = []string{}
	for _, e := range t.Entries {
		d.Turns = append(d.Turns, t.Sentence(e)+".")
	}
}
