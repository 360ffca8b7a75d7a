package simulation

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

func (r *request) setAhead(ahead time.Duration) {
	r.ahead = int32(ahead / time.Second)
	r.editJob(func(j *batchv1.Job) { j.Annotations[v1alpha1.AheadAnnotation] = ahead.String() })
}

// Raising or lowering the priority of a waiting Job reorders the queue, however long the Job has waited.
func TestPriority_ChangedWhileWaiting(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hub, lowered bool
		waited       time.Duration
	}{
		"raised":                        {waited: time.Minute},
		"lowered":                       {waited: time.Minute, lowered: true},
		"raised at a hub":               {waited: time.Minute, hub: true},
		"lowered at a hub":              {waited: time.Minute, hub: true, lowered: true},
		"raised at a hub after an hour": {waited: 70 * time.Minute, hub: true},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				if c.hub {
					w.withHubLock(spec{})
				} else {
					w.withLocks(spec{}, "a")
				}
				w.local.start(request{kind: job, locks: "a", duration: c.waited + 30*time.Second})
				earlier := w.local.submit(request{kind: job, locks: "a"})
				w.runFor(5 * time.Second)
				later := request{kind: job, locks: "a"}
				if c.lowered {
					later.ahead = 600
				}
				changed := w.local.submit(later)
				w.runFor(c.waited)
				first, second := changed, earlier
				if c.lowered {
					first, second = earlier, changed
					changed.setAhead(0)
				} else {
					changed.setAhead(time.Minute)
				}
				w.within(time.Minute, "a waiter starts", func() bool { return first.started() || second.started() })
				if second.started() {
					w.failf("%s started before %s", second.name, first.name)
				}
			})
		})
	}
}
