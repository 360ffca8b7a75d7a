package protocol_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Only an append to a short, valid queue of a lock that is changing hands quickly can wait, and not for long.
func TestDecide_DefersAppend(t *testing.T) {
	const ms = time.Millisecond
	var crowd []string
	for i := range v1alpha1.MaxQueue {
		crowd = append(crowd, fmt.Sprint("w", i))
	}
	for name, c := range map[string]struct {
		stored, waiting      []string
		perGrant, lastAppend time.Duration // lastAppend is its age
		wantDelay            time.Duration // zero if the queue is written
	}{
		"quick lock":           {stored: []string{"a", "b"}, waiting: []string{"a", "b", "c"}, perGrant: 80 * ms, wantDelay: 320 * ms},
		"appended a while ago": {stored: []string{"a", "b"}, waiting: []string{"a", "b", "c"}, perGrant: 80 * ms, lastAppend: 300 * ms, wantDelay: 100 * ms},
		"appended long ago":    {stored: []string{"a", "b"}, waiting: []string{"a", "b", "c"}, perGrant: 80 * ms, lastAppend: 400 * ms},
		"slow lock":            {stored: []string{"a", "b"}, waiting: []string{"a", "b", "c"}, perGrant: time.Second},
		"one stored waiter":    {stored: []string{"a"}, waiting: []string{"a", "b"}, perGrant: 80 * ms},
		"removal":              {stored: []string{"a", "b", "c"}, waiting: []string{"a", "b", "d", "e"}, perGrant: 80 * ms},
		"reordering":           {stored: []string{"a", "b"}, waiting: []string{"urgent", "a", "b"}, perGrant: 80 * ms},
		"long queue":           {stored: []string{"a", "b"}, waiting: append([]string{"a", "b"}, crowd...), perGrant: 80 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			s := heldBy("holder")
			for _, owner := range c.stored {
				s.Status.Queue = append(s.Status.Queue, exclusive(owner))
			}
			s.Status.Waiting = int32(len(c.stored))
			o := protocol.Observed{Requests: requestsInOrder(c.waiting...)}
			o.Turnover = o.Turnover.Observe(v1alpha1.DistLockStatus{FencingToken: 48, Queue: s.Status.Queue}, noon.Add(-c.lastAppend))
			o.Turnover = o.Turnover.Observe(v1alpha1.DistLockStatus{FencingToken: 49}, noon.Add(-c.perGrant))
			o.Turnover = o.Turnover.Observe(s.Status, noon)

			next, effects := protocol.Decide(s, o, noon)
			if written := next.Differs(s); written != (c.wantDelay == 0) || effects.RequeueAfter != c.wantDelay {
				t.Errorf("written: %t, with a delay of %s; want a delay of %s", written, effects.RequeueAfter, c.wantDelay)
			}
		})
	}
}
