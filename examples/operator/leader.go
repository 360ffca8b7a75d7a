package operator

import (
	"context"

	"github.com/distlock-dev/distlock/lock"
)

// LeaderTask is a manager.Runnable that runs Work on one replica at a time, with a fencing token. Work must run until
// its context is canceled, and is called again for each term.
type LeaderTask struct {
	Locks *lock.Client
	Lock  string
	Work  func(context.Context, *lock.Hold) error
}

// NeedLeaderElection returns false, so that every replica's manager starts the task and the lock selects the leader.
func (LeaderTask) NeedLeaderElection() bool { return false }

// Start campaigns until the manager stops. An error from Work or from the lock stops the manager.
func (t LeaderTask) Start(ctx context.Context) error {
	err := t.Locks.Lead(ctx, t.Lock, t.Work)
	if ctx.Err() != nil {
		return nil // a normal shutdown
	}
	return err
}
