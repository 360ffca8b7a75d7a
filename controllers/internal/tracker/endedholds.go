package tracker

// The watch on locks can show the end of a hold before the watch on Jobs has shown the Job's start. If that Job is
// deleted, it then looks as if it might still get pods without a hold, and would block the lock for another grace
// period. So ObserveLock records each ended hold here, and a reconcile checks that before it judges a deleted Job.

import (
	"strconv"

	"k8s.io/apimachinery/pkg/types"
)

// maxEndedHolds bounds the ended holds that are remembered. Forgetting one can cost a deleted Job's grace period.
const maxEndedHolds = 4096

// endedHold identifies a hold. Its token has the form of a Job's annotation.
type endedHold struct {
	lock, object types.UID
	token        string
}

func (t *Tracker) recordEnd(lock types.UID, hold holdState) {
	t.endedHolds.Add(endedHold{lock: lock, object: hold.object, token: strconv.FormatInt(hold.Token, 10)}, nil)
}

// HoldHasEnded reports whether the hold of a Job with this token was recently seen to end. The watch on Jobs can show
// the Job's start much later.
func (t *Tracker) HoldHasEnded(lock, job types.UID, token string) bool {
	_, ended := t.endedHolds.Get(endedHold{lock: lock, object: job, token: token})
	return ended
}
