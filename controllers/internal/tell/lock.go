package tell

import (
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// tellBlocker reports a persistent blocker once: on the lock, on the next Job, and on a holder that can't run.
func (t *Teller) tellBlocker(g gather.Facts, e protocol.Effects) {
	b := g.Blocker
	if !b.Persistent {
		return
	}
	note := fmt.Sprintf("DistLock %s is %s", g.Key.Name, b.Detail)
	if b.Reason != diagnosis.ForHub {
		note = fmt.Sprintf("DistLock %s is %s", g.Key.Name, heldBy(g))
	}
	warn := func(on client.Object, related runtime.Object) {
		if t.Told.IsNew(on.GetUID(), events.HeldUp, b.Key()) {
			t.Events.Eventf(on, related, corev1.EventTypeWarning, events.HeldUp, "Wait", "%s", note)
		}
	}
	var holder runtime.Object
	if job := jobOf(g, b.Hold.Ref); job != nil {
		if holder = job; b.Reason == diagnosis.ForStart {
			warn(job, g.Lock)
		}
	}
	warn(g.Lock, holder)
	if len(e.Waiting) > 0 && !g.IsElsewhere(e.Waiting[0]) {
		if next := jobOf(g, e.Waiting[0].Ref); next != nil {
			warn(next, g.Lock)
		}
	}
}

// PauseChanged reports on the lock that it was paused or resumed. It returns whether that is news.
func (t *Teller) PauseChanged(g *gather.Facts) bool {
	switch {
	case g.State.Missing:
		return false
	case g.Pause != nil && t.Told.IsNew(g.Lock.UID, events.Paused, string(g.Pause.UID)):
		t.Events.Eventf(g.Lock, g.Pause, corev1.EventTypeNormal, events.Paused, "Pause", "DistLock %s is %s", g.Key.Name, diagnosis.PauseText(g.Pause))
	case g.Pause == nil && t.Told.Clear(g.Lock.UID, events.Paused):
		t.Events.Eventf(g.Lock, nil, corev1.EventTypeNormal, events.Resumed, "Resume", "DistLock %s is no longer paused", g.Key.Name)
	default:
		return false
	}
	t.Contenders.TellAgain(g.Key)
	return true
}

// tellPause reports a pause to the waiting Jobs.
func (t *Teller) tellPause(g gather.Facts, e protocol.Effects) {
	if g.Pause == nil || g.State.Missing {
		return
	}
	for _, w := range slices.Concat(e.Waiting, e.MultiLockBlocked) {
		if job := jobOf(g, w.Ref); job != nil && t.Told.IsNew(job.UID, events.Paused, pauseKey(g, w)) {
			t.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Paused, "Wait", "DistLock %s is %s", g.Key.Name, diagnosis.PauseText(g.Pause))
		}
	}
}

// pauseKey distinguishes pauses, except for a multi-lock Job, whose paused locks would report in turn.
func pauseKey(g gather.Facts, w protocol.Request) string {
	if w.Ref.APIVersion == v1alpha1.SeveralLocks {
		return ""
	}
	return string(g.Pause.UID)
}

const (
	// hubCheck is how often the hub of an idle lock is checked. The check sends no request.
	hubCheck = 30 * time.Second
	// hubReminder is how often the state is reported again, because events expire.
	hubReminder = 30 * time.Minute
)

// HubState reports on a lock whether its hub is available. It returns when to call it again.
func (t *Teller) HubState(g *gather.Facts) time.Duration {
	if g.Lock.Spec.Hub == nil || protocol.MadeFor(g.Lock) != nil {
		return 0
	}
	period := diagnosis.TimeText(t.Clock.Now().Truncate(hubReminder))
	switch trouble := g.AtHub.Trouble; {
	case errors.Is(trouble, hub.ErrNew):
	case trouble == nil && t.Told.IsNew(g.Lock.UID, events.HubAvailable, period):
		t.Events.Eventf(g.Lock, nil, corev1.EventTypeNormal, events.HubAvailable, "Connect", "Hub %s is available", g.Lock.Spec.Hub.Name)
	case trouble != nil && t.Told.IsNew(g.Lock.UID, events.HubUnavailable, period):
		t.Events.Eventf(g.Lock, nil, corev1.EventTypeWarning, events.HubUnavailable, "Connect", "%v", trouble)
	}
	return hubCheck
}
