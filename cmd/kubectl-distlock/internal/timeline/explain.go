package timeline

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/printable"
)

// minExplainedDelay is how long a free lock must have a waiter before the explanation mentions it.
const minExplainedDelay = 10 * time.Second

// Explain returns the part of a timeline that explains a wait, and sets its Answer. name is a holder, with or without
// its kind, a person, or a CronJob (see ExplainCronJob). If several entries match, it picks the longest wait. ok is false if
// nothing matches.
func (t Timeline) Explain(name string) (part Timeline, ok bool) {
	if cronJob := t.cronJobNamed(name); cronJob != "" {
		return t.ExplainCronJob(cronJob), true
	}
	if found, called := t.find(func(e Entry) bool { return e.matchesName(DisplayName(name)) }); found >= 0 {
		return t.explain(found, called), true
	}
	if found, called := t.find(func(e Entry) bool { return e.State != SummedUp && attribution.MatchesPerson(name, e.Attribution) }); found >= 0 {
		return t.explain(found, called), true
	}
	return t.explainRun("Job/" + strings.TrimPrefix(DisplayName(name), "Job/"))
}

// ExplainHolder is Explain for exactly one Job or claim, whose name is as in an Entry. It never takes the name for that of a
// CronJob, or of a Job in another namespace.
func (t Timeline) ExplainHolder(name string) (part Timeline, ok bool) {
	name = memberClaim.ReplaceAllString(name, "$1/$2")
	found, _ := t.find(func(e Entry) bool { return e.Holder == name && e.State != SummedUp })
	if found < 0 {
		return t.explainRun(name)
	}
	return t.explain(found, 1), true
}

// explainRun explains a scheduled run that has no entry of its own.
func (t Timeline) explainRun(holder string) (part Timeline, ok bool) {
	record, ok := recordOf(t.Runs, holder)
	if ok {
		t.Answer = strings.TrimSpace(printable.Line(holder)+" "+predicateOf(record.Outcome).one+" "+causeOf(record)) + "."
	}
	return t, ok
}

// explain explains the entry with an index. called is the number of holders that have matched.
func (t Timeline) explain(found, called int) (part Timeline) {
	late := t.Entries[found]
	supersededAtOnce := late.State == Superseded && late.Waited(t.To) < minExplainedDelay
	if late.startTime().IsZero() || late.State == Deleted || late.State == Unguarded || supersededAtOnce {
		part = t
		part.Answer = t.Sentence(late) + "."
		return part
	}
	from, until := late.startTime(), firstNonZero(late.HeldSince, late.Until, t.To)
	part = t
	part.From = from
	part.To = firstNonZero(late.Until, t.To)
	part.Entries = nil
	var blockers []blocker
	for i, e := range t.Entries {
		overlap := e.heldBetween(from, until, t.To)
		if i != found && overlap <= 0 {
			continue
		}
		part.Entries = append(part.Entries, e)
		if i == found || e.State == Unguarded || t.hasNamed(late, e) {
			continue
		}
		switch own := e.isSameJob(late); { // a revoked Job queues again while it stops
		case !own:
			blockers = append(blockers, blocker{e, overlap})
		case overlap >= precision:
			e.Holder += " itself" // not the lock
			blockers = append(blockers, blocker{e, overlap})
		}
	}
	part.Notes = slices.DeleteFunc(slices.Clone(t.Notes), func(n Note) bool { return n.Time.Before(from) || n.Time.After(part.To) })
	queued := t.describeWait(late, period{start: from, end: until}, blockers) + t.otherLocksOf(late)
	part.Answer = strings.TrimSpace(t.Sentence(late) + ". " + t.explainDelay(late, queued))
	if revoked := t.revocationsBefore(found); revoked > 0 {
		part.Answer += fmt.Sprintf(" Revoked earlier holds: %d.", revoked)
	}
	if called > 1 {
		part.Answer += fmt.Sprintf(" It waited the longest of %d matches.", called)
	}
	return part
}

// revocationsBefore counts the revoked holds that an entry's Job had before it. A hold-back does not count.
func (t Timeline) revocationsBefore(entry int) (count int) {
	for _, e := range t.Entries[:entry] {
		if e.State == Revoked && e.Outcome != v1alpha1.OutcomeHeldBack && e.isSameJob(t.Entries[entry]) {
			count++
		}
	}
	return count
}

// explainDelay accounts for the time before a request's work began. queued describes its time in the queue.
func (t Timeline) explainDelay(e Entry, queued string) string {
	var causes []string
	switch {
	case e.State == Waiting || e.Waited(t.To) >= time.Second:
		causes = append(causes, queued)
	case e.mayHaveWaited && e.WaitingSince.IsZero():
		causes = append(causes, "Whether it had to wait is unknown, because its arrival is not recorded.")
	}
	if !e.StartedAt.IsZero() {
		causes = append(causes, fmt.Sprintf("It stayed suspended for %s after the grant, until the controller resumed it.", formatDuration(e.StartedAt.Sub(e.HeldSince))))
	}
	if heldBack := t.describeHoldBack(e); heldBack != "" {
		causes = append(causes, heldBack)
	}
	switch {
	case len(causes) > 0:
		return strings.Join(causes, " ")
	case e.HeldSince.IsZero():
		return t.describeHoldersAt(e.startTime())
	}
	return "It did not have to wait in the queue for this hold."
}

// describeHoldersAt names the holders at the moment at which a request ended without waiting, or returns "".
func (t Timeline) describeHoldersAt(at time.Time) string {
	var names []string
	for _, e := range t.Entries {
		if e.Token > 0 && e.State != Unknown && e.heldBetween(at, at.Add(precision), t.To) > 0 {
			names = append(names, e.holderName())
		}
	}
	if len(names) == 0 {
		return ""
	}
	if more := len(names) - namedHolders; more > 0 {
		names = append(names[:namedHolders], fmt.Sprintf("%d more", more))
	}
	return "At that time, the lock was held by " + enumerate(names) + "."
}

// find returns the index of the entry to explain, or -1, and the number of matches.
func (t Timeline) find(matches func(Entry) bool) (found, called int) {
	found, all := -1, map[string]bool{}
	for i, e := range t.Entries {
		if !matches(e) {
			continue
		}
		all[e.Holder] = true
		if found < 0 || e.isSameJob(t.Entries[found]) || e.Waited(t.To) >= t.Entries[found].Waited(t.To) {
			found = i
		}
	}
	return found, len(all)
}

// pausesDuring returns the pauses that have blocked a waiter in a period, in the order in which they began. A pause does so even
// before it holds the lock.
func (t Timeline) pausesDuring(waiter Entry, wait period) []Entry {
	pauses := slices.DeleteFunc(slices.Clone(t.Entries), func(e Entry) bool { return !e.isPause() })
	pauses = slices.DeleteFunc(append(pauses, t.ungrantedPauses...), func(e Entry) bool {
		inPeriod := !e.startTime().IsZero() && e.startTime().Before(wait.end) && e.end(t.To).After(wait.start)
		return !inPeriod || t.hasNamed(waiter, e)
	})
	slices.SortStableFunc(pauses, func(x, y Entry) int { return x.startTime().Compare(y.startTime()) })
	return pauses
}

// describePauses names at least one pause in a sentence.
func (t Timeline) describePauses(pauses []Entry) string {
	var times []string
	for _, e := range pauses {
		times = append(times, t.clockTime(e.startTime())+e.reasonInParentheses())
	}
	return "The lock was paused at " + strings.Join(times, " and ") + "."
}

// reasonInParentheses continues a text with the reason of an entry, if that is recorded.
func (e Entry) reasonInParentheses() string {
	if e.Attribution.Reason == "" {
		return ""
	}
	return " (" + printable.Quote(e.Attribution.Reason) + ")"
}

// otherLocksOf names the other locks of a multi-lock Job, for which it can wait while this one is free.
func (t Timeline) otherLocksOf(e Entry) string {
	others := t.otherLocks[e.Holder]
	switch len(others) {
	case 0:
		return ""
	case 1:
		return " It also needed DistLock " + others[0] + "."
	}
	return " It also needed DistLocks " + strings.Join(others, ", ") + "."
}

func laterOf(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// heldBetween returns how long an entry held, or may have held, the lock within a period.
func (e Entry) heldBetween(from, until, now time.Time) time.Duration {
	if e.HeldSince.IsZero() {
		return 0
	}
	begin, end := e.HeldSince, firstNonZero(e.Until, now)
	if begin.Before(from) {
		begin = from
	}
	if end.After(until) {
		end = until
	}
	return end.Sub(begin)
}

// isSameJob reports whether two entries belong to one Job. Programs can share a name.
func (e Entry) isSameJob(other Entry) bool {
	return e.Holder == other.Holder && e.isJob()
}

// run matches the suffix that a CronJob adds to the names of its Jobs.
var run = regexp.MustCompile(`-\d+$`)

// printedKind maps the kinds that request locks to their form in kubectl's -o name.
var printedKind = regexp.MustCompile(`(?i)^(?:(cron)?jobs?(\.batch)?|(lockclaims?|lc)(\.distlock\.dev)?)/`)

// DisplayName converts a name in kubectl's form to that of an Entry, such as job.batch/nightly to Job/nightly. A
// CronJob matches its Jobs.
func DisplayName(given string) string {
	kind := printedKind.FindStringSubmatch(given)
	switch {
	case kind == nil:
		return given
	case kind[3] != "":
		return "LockClaim/" + given[len(kind[0]):]
	}
	return "Job/" + given[len(kind[0]):]
}

func (e Entry) matchesName(name string) bool {
	if e.State == Gap || e.State == SummedUp || e.isSeries() {
		return false
	}
	kind, short, _ := strings.Cut(e.Holder, "/")
	return slices.ContainsFunc([]string{e.Holder, e.objectName(), short, path.Base(e.Holder), kind + "/" + path.Base(e.Holder)}, func(s string) bool {
		return s != "" && (strings.EqualFold(s, name) || strings.EqualFold(run.ReplaceAllString(s, ""), name))
	})
}
