package inspect

import (
	"context"
	"fmt"
	"slices"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Description is the answer of describe for a lock, and of the web UI's pane.
type Description struct {
	Usage *diagnosis.Usage
	// State continues "the lock is".
	State string
	// Problems includes the warnings.
	Problems []diagnosis.Problem
	// Blocked is why a key is not granted although it may be free, or empty.
	Blocked string
	// BusyKeys is empty unless the lock is a parent, and Usage.Keys is known.
	BusyKeys []diagnosis.Summary
	Holders  []HoldDescription
	// Queue has any pending pause, the waiters in grant order, and those without a position.
	Queue []WaiterDescription
	// QueueTitle counts Queue, such as "2 waiting".
	QueueTitle string
}

// HoldDescription is a hold with what has to happen for it to end. The texts are as in Report, and can be empty.
type HoldDescription struct {
	v1alpha1.Hold
	WaitingFor, Outlook string
}

// WaiterDescription is a row of a queue. Its Note includes what the waiter's other locks show.
type WaiterDescription struct {
	diagnosis.Waiter
	// Position counts from one. It is zero for a request that is not queued.
	Position int
}

// Describe diagnoses a lock from the result of Usages.
func (c Client) Describe(ctx context.Context, u *diagnosis.Usage) Description {
	report := c.Diagnose(ctx, u)
	d := Description{Usage: u, State: State(u), Problems: slices.Concat(report.Problems, u.Warnings(), u.HoldersOfParent())}
	if protocol.IsMarkedBehind(u.Lock) {
		d.Blocked = protocol.ErrBehindParent.Error()
	}
	if u.Keys != nil {
		for _, key := range u.Keys.Busy {
			d.BusyKeys = append(d.BusyKeys, key.Summary(c.Clock.Now()))
		}
	}
	for _, h := range u.Lock.Status.Holders {
		d.Holders = append(d.Holders, HoldDescription{Hold: h, WaitingFor: report.WaitingFor[h.Owner], Outlook: report.Outlook[h.Owner]})
	}
	d.Queue, d.QueueTitle = describeQueue(u)
	return d
}

func describeQueue(u *diagnosis.Usage) (rows []WaiterDescription, title string) {
	var pauses, others []WaiterDescription
	queue, unqueued := u.Queue()
	for i, w := range queue {
		w.Note = u.NoteOn(w)
		rows = append(rows, WaiterDescription{Waiter: w, Position: i + 1})
	}
	for _, w := range slices.DeleteFunc(unqueued, u.IsStranger) {
		w.Note = u.NoteOn(w)
		if u.IsPause(w.Waiter) {
			pauses = append(pauses, WaiterDescription{Waiter: w})
		} else {
			others = append(others, WaiterDescription{Waiter: w})
		}
	}
	title = fmt.Sprintf("%d waiting", u.Waiting())
	if unread := u.Waiting() - len(rows) - len(others); unread > 0 {
		title += fmt.Sprintf(" (%d unknown)", unread)
	}
	if len(pauses) > 0 {
		title += ", and a pending pause"
	}
	return slices.Concat(pauses, rows, others), title
}
