package timeline

import (
	"cmp"
	"regexp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// Sources are the objects that a timeline is built from. Only Lock is required.
type Sources struct {
	*diagnosis.Usage
	History *v1alpha1.LockHistory
	// HistoryUnread reports whether History is nil because it could not be read.
	HistoryUnread bool
	Events        []corev1.Event // on the lock and on the Jobs that request it
	// Pending are the Jobs that hold the lock and have no running pod.
	Pending sets.Set[types.UID]
}

// Build returns the timeline of a lock from a given time, or from its creation if that is later. It prefers the
// history, which uses the controller's clock, and falls back to the timestamps of holders, Jobs and the API server.
func Build(s Sources, from, now time.Time) Timeline {
	if created := s.Lock.CreationTimestamp.Time; created.After(from) {
		from = created
	}
	b := builder{Sources: s, now: now, cronJobs: map[string]cronJobFacts{}}
	b.addHistory(from)
	b.addRecordedRuns(from)
	b.addHolders()
	b.removeUnusedGrants()
	known := len(b.entries)
	for _, j := range s.Jobs {
		b.addJob(j)
	}
	b.deductFromSums(slices.Clone(b.entries[known:]))
	for _, c := range s.Claims {
		b.addClaim(c)
	}
	b.addQueue()
	b.addGrants()
	b.endBeforeNext()
	b.addRevocations()
	b.addDeletedWaiters()
	b.addUnguarded()
	b.addOutcomes()
	b.addReruns()
	b.addUnrecordedRuns(from)
	incomplete := b.addUnwritten(from)
	b.narrowGaps()
	cooldowns := b.cooldowns() // also after holds that have ended before the period
	entries := slices.DeleteFunc(b.entries, func(e Entry) bool {
		negligibleGap := e.State == Gap && e.Held(now) <= precision
		endedEarlier := e.end(now).Before(from) && !e.isSeries()
		return endedEarlier || negligibleGap
	})
	slices.SortStableFunc(entries, b.compareEntries)
	for i := range entries {
		entries[i].Holder = memberClaim.ReplaceAllString(entries[i].Holder, "$1/$2")
	}
	return Timeline{
		Incomplete: incomplete, Namespace: s.Lock.Namespace, Lock: s.Lock.Name, From: from, To: now,
		Entries: entries, Runs: b.runsOfPeriod(from), Reruns: b.rerunsOfPeriod(from), Notes: notesFromEvents(s.Events, entries, from), cronJobs: b.cronJobs,
		cooldowns: cooldowns, whyUnknown: b.whyUnknown(), otherLocks: b.otherLocks(), namedPauses: b.namedPauses(),
		lockCreated: s.Lock.CreationTimestamp.Time, ungrantedPauses: b.ungrantedPauses(), holdBacks: b.holdBacks(), modes: b.modes(),
	}
}

// whyUnknown returns Timeline.whyUnknown.
func (s Sources) whyUnknown() string {
	switch {
	case s.HistoryUnread:
		return "the lock's history cannot be read"
	case s.Lock.Spec.Hub != nil:
		return "only hub " + s.Lock.Spec.Hub.Name + " records the holders in other clusters"
	}
	return ""
}

// memberClaim matches the name of a member cluster's claim, which consists of the cluster and its Job.
var memberClaim = regexp.MustCompile(`^LockClaim/([^/]+)/(.+)-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// end returns the end of an entry, or now if it is open or unknown.
func (e Entry) end(now time.Time) time.Time {
	endUnknown := e.State == Unknown && e.Until.IsZero()
	if e.State == Deleted || endUnknown {
		return firstNonZero(e.HeldSince, e.WaitingSince)
	}
	return firstNonZero(e.Until, now)
}

type builder struct {
	Sources
	now       time.Time
	entries   []Entry
	index     entryIndex
	holders   map[string]int64 // the tokens of the current holds, by owner
	positions map[string]int   // queue positions by name

	runs        []v1alpha1.PastRuns
	reruns      []v1alpha1.PastRerun
	runsWritten time.Time // when the history's runs were last written, or zero
	cronJobs    map[string]cronJobFacts
}

// compareEntries orders holders before waiters, and waiters by queue position.
func (b *builder) compareEntries(x, y Entry) int {
	if x.State == Waiting && y.State == Waiting {
		return cmp.Or(cmp.Compare(b.positions[x.Holder], b.positions[y.Holder]), x.WaitingSince.Compare(y.WaitingSince))
	}
	got := func(e Entry) time.Time {
		if e.State == Waiting {
			return b.now
		}
		return firstNonZero(e.HeldSince, e.Until, e.WaitingSince)
	}
	return cmp.Or(got(x).Compare(got(y)), cmp.Compare(x.Token, y.Token))
}

// addHistory adds the recorded holds.
func (b *builder) addHistory(from time.Time) {
	if b.History == nil {
		return
	}
	if since := b.History.RecordedSince.Time; since.After(from) {
		b.entries = append(b.entries, Entry{State: Gap, HeldSince: from, Until: since})
	}
	for _, t := range b.History.Turns {
		e := Entry{
			Holder: t.Holder, State: State(t.State), WaitingSince: timeOf(t.WaitingSince), HeldSince: t.HeldSince.Time, Until: timeOf(t.Until),
			Token: t.FencingToken, Mode: t.Mode, Turns: t.Turns, FinishedAt: timeOf(t.FinishedAt), Attribution: ptr.Deref(t.Attribution, v1alpha1.Attribution{}),
			EndReason: t.EndReason, Outcome: t.Outcome,
		}
		if e.Token > 0 {
			e.Mode = cmp.Or(e.Mode, v1alpha1.Exclusive)
			e.mayHaveWaited = e.WaitingSince.IsZero() && !b.hasObserved(e.HeldSince)
		}
		if t.Longest != nil {
			e.LongestSeconds = t.Longest.Seconds()
		}
		if e.State == Holding && !b.isHeld(e) {
			e.State = Unknown // it has ended since then, possibly during a controller outage
		}
		b.entries = append(b.entries, e)
	}
}

// hasObserved reports whether the controller was recording the history at a time.
func (b *builder) hasObserved(at time.Time) bool {
	isInGap := slices.ContainsFunc(b.History.Turns, func(t v1alpha1.PastTurn) bool {
		return t.State == v1alpha1.TurnsMissing && !at.Before(t.HeldSince.Time) && !at.After(timeOf(t.Until))
	})
	return !isInGap && !at.Before(b.History.RecordedSince.Time)
}

// ungrantedPauses returns Timeline.ungrantedPauses.
func (b *builder) ungrantedPauses() (pauses []Entry) {
	if b.History == nil {
		return nil
	}
	for _, p := range b.History.Pauses {
		// A pause can be deleted before its claim shows its grant.
		wasGranted := slices.ContainsFunc(b.entries, func(e Entry) bool {
			return e.Holder == p.Claim && e.Token > 0 && e.startTime().Before(p.Until.Time) && e.end(b.now).After(p.Since.Time)
		})
		if !wasGranted {
			pauses = append(pauses, Entry{
				Holder: p.Claim, State: GaveUp, WaitingSince: p.Since.Time, Until: p.Until.Time, Attribution: ptr.Deref(p.Attribution, v1alpha1.Attribution{}),
			})
		}
	}
	return pauses
}

// deductFromSums removes the holds that were rebuilt from their Jobs from the SummedUp entries, so that each counts
// once. The sums of a semaphore overlap, so each hold is taken from the one that ends first, which leaves the most
// choice for later holds.
func (b *builder) deductFromSums(rebuilt []Entry) {
	var sums []*Entry
	for i, e := range b.entries {
		if e.State == SummedUp {
			sums = append(sums, &b.entries[i])
		}
	}
	slices.SortFunc(sums, func(x, y *Entry) int { return x.Until.Compare(y.Until) })
	slices.SortFunc(rebuilt, func(x, y Entry) int { return x.HeldSince.Compare(y.HeldSince) })
	for _, e := range rebuilt {
		deducted := false
		for _, sum := range sums {
			during := sum.HeldSince.Sub(e.HeldSince) <= precision && e.HeldSince.Sub(sum.Until) <= precision
			if !during || e.Token > b.History.FencingToken {
				continue
			}
			if attribution.MatchesName(sum.Holder, e.Holder) {
				sum.Holder = ""
			}
			if !deducted && sum.Turns > 0 {
				sum.Turns--
				deducted = true
			}
		}
	}
	b.removeEntries(func(e Entry) bool { return e.State == SummedUp && e.Turns == 0 })
}

// writeDelay is the longest time for which a running controller leaves a hold unrecorded.
const writeDelay = 75 * time.Second

// addUnwritten handles grants that are not in the history yet. If the history is overdue, it adds a gap up to the last
// grant. Otherwise it returns the text for Timeline.Incomplete.
func (b *builder) addUnwritten(from time.Time) string {
	var written int64
	incomplete := "No history has been written yet. Short holds may be missing."
	if b.HistoryUnread {
		incomplete = "The history cannot be read, so earlier holds are unknown."
	}
	if b.History != nil {
		from, written = b.History.RecordedUntil.Time, b.History.FencingToken
		incomplete = "The history was last written " + formatDuration(b.now.Sub(from)) + " ago. Short holds since then may be missing."
	}
	last := b.Lock.Status.FencingToken
	if last == written {
		return ""
	}
	gap, overdue := Entry{State: Gap, HeldSince: from, Until: b.now}, false
	changed := laterOf(from, diagnosis.LastWrite(b.Lock))
	for _, e := range b.entries {
		changed = laterOf(changed, e.HeldSince)
		if e.Token > written && b.now.Sub(e.HeldSince) > writeDelay {
			overdue = true
		}
		if e.Token == last && e.HeldSince.Before(gap.Until) {
			gap.Until = e.HeldSince
		}
	}
	if !overdue && b.now.Sub(changed) <= writeDelay {
		return incomplete
	}
	b.entries = append(b.entries, gap)
	return ""
}

func timeOf(t *metav1.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.Time
}

func (b *builder) isHeld(e Entry) bool {
	return slices.ContainsFunc(b.Lock.Status.Holders, func(h v1alpha1.Hold) bool {
		return h.FencingToken == e.Token && attribution.MatchesName(e.Holder, b.nameOf(h))
	})
}

// precision is the resolution of Kubernetes timestamps.
const precision = time.Second

// addHolders adds the current holders, and records the queue positions.
func (b *builder) addHolders() {
	b.holders = map[string]int64{}
	for _, h := range b.Lock.Status.Holders {
		b.holders[h.Owner] = h.FencingToken
		holder := b.nameOf(h)
		if b.find(holder, h.FencingToken) == nil {
			b.entries = append(b.entries, Entry{Holder: holder, State: Holding, HeldSince: h.AcquireTime.Time, Token: h.FencingToken, Mode: h.Mode, mayHaveWaited: true})
		}
		e := b.find(holder, h.FencingToken)
		e.Attribution = cmp.Or(b.Attribution(h.Owner, h.Ref), e.Attribution)
		if h.RevokeTime != nil {
			e.RevokedAt = h.RevokeTime.Time
		}
	}
	b.positions = map[string]int{}
	queue, _ := b.Queue()
	for i, w := range queue {
		b.positions[attribution.HistoryNameOf(w.Owner, w.Ref)] = i - len(queue) // before those without a position
	}
}

// addQueue adds the stored waiters whose Jobs and claims were not read. Their waiting times are unknown.
func (b *builder) addQueue() {
	for _, w := range b.Lock.Status.Queue {
		holder := attribution.HistoryNameOf(w.Owner, w.Ref)
		if !slices.ContainsFunc(b.entries, func(e Entry) bool { return e.Holder == holder && e.State == Waiting }) {
			b.entries = append(b.entries, Entry{Holder: holder, State: Waiting})
		}
	}
}
