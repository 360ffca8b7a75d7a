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

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/timeline"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// detailsTimeout limits the API requests for one lock's details.
const detailsTimeout = 15 * time.Second

// Details implements ui.Source.
func (b *Backend) Details(ctx context.Context, namespace, lock, owner string) (*ui.Details, error) {
	ctx, cancel := context.WithTimeout(ctx, detailsTimeout)
	defer cancel()
	d := &ui.Details{Namespace: namespace, Name: lock, Problems: []ui.Finding{}, Doctor: b.qualify("kubectl distlock doctor -n " + namespace)}
	wasCurrent := b.freshness().IsCurrent()
	current, recorded := b.inspector(&d.Missing), b.inspector(&d.NotRecorded)
	events := &optionalEvents{Client: b.client}
	outage := &outageDetector{Client: events}
	current.Client = outage
	recorded.Client = outage
	s := current.Select(ctx, b.namespace, types.NamespacedName{Namespace: namespace, Name: lock}, owner)
	if s.Lock == nil && s.Workload == nil {
		return nil, outage.explain(s.LockErr)
	}
	b.addProblems(d, s)
	past, answer := recorded.ExplainSelection(ctx, s)
	events.warnIfMissing(current.Warn)
	d.Stale = !wasCurrent || !b.freshness().IsCurrent() || outage.occurred.Load()
	d.Answer = answer
	if s.Workload != nil {
		b.addWorkload(d, s.Workload)
	}
	if s.Lock == nil {
		d.Absent = whyAbsent(s.LockErr)
		return d, nil
	}
	addLock(d, s.Lock)
	b.addHolders(ctx, d, s.Lock)
	b.addQueue(d, s.Lock, owner)
	addEvents(d, past.Events, owner)
	addRunSummaries(d, past.Whole)
	b.addTimeline(d, past)
	if len(d.Holders) > 0 {
		d.NoRevoke = whyNoRevoke(ctx, outage, s.Lock.Usage.Key)
		d.Stale = d.Stale || outage.occurred.Load()
	}
	return d, nil
}

// addProblems adds those of the selected workload and of its lock.
func (b *Backend) addProblems(d *ui.Details, s inspect.Selection) {
	var all []diagnosis.Problem
	if s.Workload != nil {
		all = append(all, s.Workload.Problems...)
	}
	if s.Lock != nil {
		all = append(all, s.Lock.Problems...)
	}
	for _, p := range diagnosis.Distinct(all) {
		advice := b.advice("", p.Remedy)
		p.Remedy = advice.Text
		d.Problems = append(d.Problems, ui.Finding{Problem: p, Command: advice.Command})
	}
}

// addWorkload adds what describe says about a Job or CronJob.
func (b *Backend) addWorkload(d *ui.Details, e *inspect.Explanation) {
	d.Workload = &ui.Workload{Fields: e.Fields, Advice: []ui.Advice{}, Runs: []ui.Request{}, AllRuns: e.AllRuns}
	remedies := []string{e.Advice}
	for _, l := range e.Locks {
		d.Workload.Fields = append(d.Workload.Fields, inspect.Setting{Name: "Lock", Value: l.Name + ": " + l.Text})
		d.Workload.Fields = append(d.Workload.Fields, l.Fields...)
		remedies = append(remedies, l.Advice)
	}
	for _, text := range remedies {
		if text != "" {
			d.Workload.Advice = append(d.Workload.Advice, b.advice("", text))
		}
	}
	for _, run := range slices.Backward(e.Runs) {
		d.Workload.Runs = append(d.Workload.Runs, ui.Request{
			Name: "Job/" + run.Job.Name, Owner: inspect.OwnerOf(run.Job), State: run.State, Since: run.Job.CreationTimestamp.Time,
		})
	}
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

// addLock adds the state and the keys of a lock.
func addLock(d *ui.Details, lock *inspect.Description) {
	u := lock.Usage
	d.State = lock.State
	d.Settings = inspect.Settings(u.Lock)
	d.CronJobs = inspect.CronJobs(u)
	d.Paused = u.Pause() != nil
	d.Blocked = lock.Blocked
	d.IsParent = u.Keys != nil
	d.AllBusyKeys = len(lock.BusyKeys)
	d.BusyKeys = []ui.Lock{}
	for _, key := range lock.BusyKeys[:min(len(lock.BusyKeys), ui.PageSize)] {
		d.BusyKeys = append(d.BusyKeys, lockRow(key))
	}
}

// addHolders adds each holder, and how to end its hold.
func (b *Backend) addHolders(ctx context.Context, d *ui.Details, lock *inspect.Description) {
	d.Holders = []ui.Holder{}
	for _, h := range lock.Holders {
		row := holderRow(lock.Usage, h.Hold, h.Outlook)
		row.Revoking = b.revoking(lock.Usage, b.inspector(new([]string)).RevocationOf(ctx, lock.Usage, h.Hold))
		row.Resume = b.resumeAdvice(lock.Usage, h.Ref)
		d.Holders = append(d.Holders, row)
	}
}

// resumeAdvice returns how to end the pause behind a holder or waiter, or nil if that is no pause.
func (b *Backend) resumeAdvice(u *diagnosis.Usage, ref *v1alpha1.ObjectRef) *ui.Advice {
	if !u.IsPause(v1alpha1.Waiter{Ref: ref}) {
		return nil
	}
	return new(b.advice("", remedy.Resume.Text(u.ResumeCommandOf(ref))))
}

func holderRow(u *diagnosis.Usage, h v1alpha1.Hold, outlook string) ui.Holder {
	a := u.Attribution(h.Owner, h.Ref)
	return ui.Holder{
		Name: u.Name(h.Owner, h.Ref), Owner: h.Owner, Mode: inspect.HoldMode(u.Lock, h), Token: strconv.FormatInt(h.FencingToken, 10), Since: h.AcquireTime.Time,
		Summary: inspect.Summary(u, h.Owner, h.Ref), Person: cmp.Or(attribution.Person(a), u.Name(h.Owner, h.Ref)), Attribution: attributionOf(a),
		Revoked: h.RevokeTime != nil, ClaimGone: u.IsOrphaned(h), Outlook: outlook, IsJob: protocol.IsJob(h.Ref),
	}
}

// addQueue adds the first waiters, and the selected owner at any position.
func (b *Backend) addQueue(d *ui.Details, lock *inspect.Description, owner string) {
	u := lock.Usage
	d.Queue = []ui.Waiter{}
	d.QueueTitle = lock.QueueTitle
	for i, w := range lock.Queue {
		if i >= ui.PageSize && w.Owner != owner {
			d.MoreWaiting++
			continue
		}
		row := ui.Waiter{Name: inspect.Summary(u, w.Owner, w.Ref), Owner: w.Owner, Mode: inspect.Mode(w.Mode, w.Permits), Note: w.Note, Attribution: attributionOf(u.Attribution(w.Owner, w.Ref))}
		row.Resume = b.resumeAdvice(u, w.Ref)
		if w.Position > 0 {
			row.Place = fmt.Sprint(w.Position)
		}
		if !w.Since.IsZero() {
			row.Since = new(w.Arrival())
		}
		d.Queue = append(d.Queue, row)
	}
}

// addRunSummaries adds to each CronJob what became of its runs.
func addRunSummaries(d *ui.Details, t timeline.Timeline) {
	for i, cron := range d.CronJobs {
		summary := t.Summarize(strings.TrimPrefix(cron.Name, "CronJob/"))
		d.CronJobs[i].Value += "." + strings.Replace(summary, cron.Name+" since", " Since", 1) // the page has the name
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

// addTimeline adds the picture and its text. Like the queue, both are limited, and include the selected holder at any position.
func (b *Backend) addTimeline(d *ui.Details, past inspect.Past) {
	t := past.Whole
	if len(past.Part.Entries) > 0 { // an empty chart would say that the lock has no holds or waits
		t = past.Part
	}
	t, omitted := t.Limit(ui.PageSize, past.Name)
	if omitted > 0 {
		shown := fmt.Sprintf("The timeline shows %d of %d entries. ", len(t.Entries), len(t.Entries)+omitted)
		d.Omitted = new(b.advice(shown, "To see all: kubectl distlock timeline -n "+d.Namespace+" "+d.Name))
	}
	if !strings.Contains(d.Answer, t.Incomplete) {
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
