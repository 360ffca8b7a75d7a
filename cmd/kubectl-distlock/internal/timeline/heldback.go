package timeline

// This file explains the time for which a Job was held back. Such a Job is not in the queue, so that time is no part of its wait.

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/request"
)

// holdBack is what a Job shows about the last time that it was held back. One of its fields is set.
type holdBack struct {
	text      string // diagnosis.HeldBackText, while it lasts
	resumedAt time.Time
}

// holdBacks returns Timeline.holdBacks.
func (b *builder) holdBacks() map[string]holdBack {
	found := map[string]holdBack{}
	for _, j := range b.Jobs {
		if at := request.FromJob(j).ResumedAt; !at.IsZero() {
			found[b.ObjectName("Job", j)] = holdBack{resumedAt: at}
		}
	}
	for _, j := range b.HeldBack {
		found[b.ObjectName("Job", j)] = holdBack{text: diagnosis.HeldBackText(j)}
	}
	return found
}

// describeHoldBack returns a sentence about the last hold-back of an entry's Job, or "" if none is known.
func (t Timeline) describeHoldBack(job Entry) string {
	last := t.holdBacks[job.Holder]
	switch {
	case last.text != "":
		return "It is now " + last.text + "."
	case !last.resumedAt.IsZero():
		return "It was held back until " + t.clockTime(last.resumedAt) + "."
	}
	var sentence string
	for _, e := range t.Entries {
		if e.Outcome == v1alpha1.OutcomeHeldBack && e.isSameJob(job) {
			sentence = "It was held back after its hold from " + t.clockTime(e.HeldSince) + "."
		}
	}
	return sentence
}
