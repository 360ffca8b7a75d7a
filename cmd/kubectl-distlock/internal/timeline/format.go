package timeline

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/columns"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/printable"
)

// lines wraps a text at an approximate width.
func lines(s string, most int) []string {
	return columns.Wrap(printable.Words(s), most, most)
}

// formatDuration writes a duration in a few characters, such as 39m58s or 2h5m.
func formatDuration(d time.Duration) string {
	switch {
	case d < time.Second:
		return "<1s"
	case d < time.Hour:
		d = d.Truncate(time.Second)
	default:
		d = d.Truncate(time.Minute)
	}
	return grammar.FormatDuration(d)
}

// clockTime writes a time of day, with the date if the timeline is longer than a day.
func (t Timeline) clockTime(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	format := time.TimeOnly
	if t.To.Sub(t.From) > 24*time.Hour {
		format = time.DateTime
	}
	return at.In(t.To.Location()).Format(format)
}

// objectName returns an entry's Holder as one printable line. An application's claim is named after its pod or user.
func (e Entry) objectName() string {
	if claim, isClaim := strings.CutPrefix(e.Holder, "LockClaim/"); isClaim {
		return printable.Line(attribution.HolderName(v1alpha1.Hold{Ref: &v1alpha1.ObjectRef{Kind: "LockClaim", Name: claim}}))
	}
	return printable.Line(e.Holder)
}

// holderName names the person or object behind an entry, as in "anna" or "anna's pause".
func (e Entry) holderName() string {
	switch e.State { //nolint:exhaustive // the other states have a holder
	case Gap:
		return "(not recorded)"
	case SummedUp:
		return fmt.Sprintf("(%d holds) %s", e.Turns, e.objectName())
	}
	person := attribution.Person(e.Attribution)
	if person != "" && e.isPause() { // without a person, the claim's name shows that
		person += "'s pause"
	}
	return printable.Line(cmp.Or(person, e.objectName()))
}

// rowName is holderName with the reason, and with the end time of a hold that continues.
func (t Timeline) rowName(e Entry) string {
	if e.State == SummedUp {
		return e.holderName()
	}
	shown := v1alpha1.Attribution{Reason: e.Attribution.Reason}
	if e.State == Holding {
		shown.EndTime = e.Attribution.EndTime
	}
	return attribution.Summary(shown, e.holderName(), t.To)
}

// longest returns the maximum duration of merged holds.
func (e Entry) longest() string {
	return formatDuration(time.Duration(e.LongestSeconds * float64(time.Second)))
}

// Sentence describes an entry in words.
func (t Timeline) Sentence(e Entry) string {
	if e.isSeries() {
		return strings.TrimSpace(t.describeSeries(e) + " " + e.Cause)
	}
	return t.describe(e) + attribution.Suffix(e.Attribution)
}

func (t Timeline) describeSeries(e Entry) string {
	what := predicateOf(e.Outcome).about(e.Turns)
	if e.Turns == 1 {
		return fmt.Sprintf("The run of %s at %s %s", e.holderName(), t.minute(e.Until), what)
	}
	return fmt.Sprintf("%d runs of %s from %s to %s %s", e.Turns, e.holderName(), t.minute(e.WaitingSince), t.minute(e.Until), what)
}

func (t Timeline) describe(e Entry) string {
	at, held := t.clockTime, formatDuration(e.Held(t.To))
	switch e.State {
	case Gap:
		return fmt.Sprintf("Holds from %s to %s were not recorded", at(e.HeldSince), at(e.Until))
	case SummedUp:
		if e.Holder == "" {
			return fmt.Sprintf("%d holds from %s to %s, none longer than %s", e.Turns, at(e.HeldSince), at(e.Until), e.longest())
		}
		return fmt.Sprintf("%d holds from %s to %s, the longest by %s, for %s", e.Turns, at(e.HeldSince), at(e.Until), e.objectName(), e.longest())
	case Waiting:
		if e.WaitingSince.IsZero() {
			return e.holderName() + " is waiting since an unknown time"
		}
		return fmt.Sprintf("%s has waited since %s, for %s", e.holderName(), at(e.WaitingSince), formatDuration(e.Waited(t.To)))
	case GaveUp, Skipped:
		what := "gave up"
		if e.Outcome != "" {
			what = predicateOf(e.Outcome).one
		}
		return fmt.Sprintf("%s waited from %s to %s and %s", e.holderName(), at(e.WaitingSince), at(e.Until), what)
	case AlreadyDone:
		return fmt.Sprintf("%s did not run at %s, because its work had already succeeded", e.holderName(), at(e.Until))
	case Superseded:
		return fmt.Sprintf("%s was superseded by a newer Job at %s", e.holderName(), at(e.Until))
	case Deleted:
		return fmt.Sprintf("%s was waiting at %s, and no longer exists; no hold of it is recorded", e.holderName(), at(e.WaitingSince))
	case Unguarded:
		return fmt.Sprintf("%s ran without the lock from %s, for %s", e.holderName(), at(e.HeldSince), held)
	case Holding, Released, Expired, Revoked, Unknown:
	}
	s := e.holderName()
	if waited := e.Waited(t.To); waited >= time.Second {
		s += fmt.Sprintf(" waited for %s from %s, and", formatDuration(waited), at(e.WaitingSince))
	}
	switch {
	case e.State == Holding:
		return s + fmt.Sprintf(" has held the lock since %s, for %s", at(e.HeldSince), held) + e.lateRelease()
	case e.State == Unknown && e.Until.IsZero():
		return s + fmt.Sprintf(" held the lock from %s; its end has not been recorded", at(e.HeldSince))
	case e.State == Unknown:
		return s + fmt.Sprintf(" held the lock from %s, at most until %s; its end has not been recorded", at(e.HeldSince), at(e.Until))
	}
	return s + fmt.Sprintf(" held the lock from %s to %s, for %s (%s)", at(e.HeldSince), at(e.Until), held, e.outcomeInWords()) + e.lateRelease()
}

// outcome returns the state with its reason or outcome. An outcome that implies the state replaces it.
func (e Entry) outcome() string {
	finished := e.Outcome == v1alpha1.OutcomeSucceeded || e.Outcome == v1alpha1.OutcomeFailed
	released := finished && e.State == Released
	switch detail := printable.Line(cmp.Or(e.EndReason, string(e.Outcome))); {
	case detail == "":
		return string(e.State)
	case released, e.HeldSince.IsZero():
		return detail
	default:
		return string(e.State) + ": " + detail
	}
}

// outcomeInWords is the outcome of a hold within a sentence.
func (e Entry) outcomeInWords() string {
	switch {
	case e.EndReason != "":
		return strings.ToLower(string(e.State)) + ": " + printable.Line(e.EndReason)
	case e.Outcome == v1alpha1.OutcomeHeldBack:
		return "held back"
	case e.Outcome == v1alpha1.OutcomeUnknown:
		return strings.ToLower(string(e.State)) + ", with an unknown outcome"
	}
	return strings.ToLower(e.outcome())
}

// lateRelease explains that a Job had finished before its hold ended.
func (e Entry) lateRelease() string {
	if e.FinishedAt.IsZero() {
		return ""
	}
	return fmt.Sprintf(" (the Job finished after %s; the rest was spent waiting for the controller to release the lock)", formatDuration(e.FinishedAt.Sub(e.HeldSince)))
}
