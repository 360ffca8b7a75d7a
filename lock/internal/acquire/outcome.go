package acquire

import (
	"errors"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// state is where a request stands after one step, such as a read, a write or a watch event.
type state int

const (
	// granted means that the request holds the lock.
	granted state = iota
	// blocked means that other holders or waiters are in the way.
	blocked
	// pending means that nothing is known to be in the way, but the grant has yet to be stored.
	pending
	// failed means that waiting would not help.
	failed
)

// outcome is the result of one step.
type outcome struct {
	state state
	// err matches ErrHeld if the request is blocked, and is the cause if it has failed. Otherwise it is nil.
	err error
}

// outcomeOf returns the outcome of a request that err prevents from being granted. err must not be nil.
func outcomeOf(err error) outcome {
	if errors.Is(err, lockerr.ErrHeld) {
		return outcome{state: blocked, err: err}
	}
	return outcome{state: failed, err: err}
}

// canWait reports whether the request can still be granted by waiting.
func (o outcome) canWait() bool { return o.state == blocked || o.state == pending }

// isFinal reports whether a request ends with an outcome.
func (r *request) isFinal(o outcome) bool {
	givesUp := o.state == blocked && r.options.NoWait
	return !o.canWait() || givesUp
}

// reportIfQueued tells the caller if an outcome makes the request wait for others.
func (r *request) reportIfQueued(o outcome) {
	if o.state == blocked && !r.isFinal(o) {
		r.progress.Queued()
	}
}
