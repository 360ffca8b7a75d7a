//go:build !distlock_noelection

package lock

import (
	"context"
	"encoding/json"
	"time"

	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/election"
)

// ElectionLock runs client-go or controller-runtime leader election on a DistLock, which adds a
// fencing token. Candidates do not queue, but never overtake other waiters. It is safe for
// concurrent use.
//
// RenewDeadline plus RetryPeriod must not exceed 90% of LeaseDuration, which the defaults
// satisfy. The elector uses only the monotonic clock, so after a machine is suspended, two
// leaders can overlap for up to RenewDeadline. [Client.Lead] does not have this limitation.
//
// client-go's interface links every built-in Kubernetes API type. The build tag distlock_noelection
// omits ElectionLock, which halves the size of a small program.
//
// Deprecated: A controller-runtime manager should use its own leader election, and must not be started inside
// Lead; see docs/tasks/operator.md. Other programs should use [Client.Lead], which queues its candidates,
// tolerates a slow API server and does not depend on the elector's timing. ElectionLock keeps working.
type ElectionLock struct {
	candidate       *election.Candidate
	namespace, name string
}

var _ resourcelock.Interface = &ElectionLock{}

// ElectionLock returns a candidate for an existing lock. Its identity is the candidate name
// plus a random suffix, so a restarted process gets a new token.
//
// Deprecated: A controller-runtime manager should use its own leader election. Other programs should use
// [Client.Lead].
func (c *Client) ElectionLock(name, candidate string) (*ElectionLock, error) {
	if candidate == "" || len(candidate) > 280 {
		return nil, lockerr.Invalid("candidate: %d characters: must have 1 to 280", len(candidate))
	}
	if err := acquire.CheckNames(name); err != nil {
		return nil, err
	}
	if c.backend.Open.Err() != nil {
		return nil, ErrClosed
	}
	return &ElectionLock{election.New(c.backend, name, candidate+"_"+string(uuid.NewUUID())), c.config.Namespace, name}, nil
}

// Token returns the fencing token of the candidate's current or most recent term.
func (l *ElectionLock) Token() int64 { return l.candidate.Token() }

// Get implements resourcelock.Interface with a live read.
func (l *ElectionLock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	stored, err := l.candidate.Read(ctx)
	if err != nil {
		return nil, nil, err
	}
	record, holders := &resourcelock.LeaderElectionRecord{}, stored.Status.Holders
	if len(holders) > 0 {
		h := holders[0]
		record.HolderIdentity = h.Owner
		record.LeaseDurationSeconds = int(protocol.Lease(h) / time.Second)
		record.AcquireTime.Time = h.AcquireTime.Time
		record.RenewTime.Time = h.RenewTime.Time
	}
	raw, err := json.Marshal(holders) // changes with each renewal
	return record, raw, err
}

// Create implements resourcelock.Interface. It returns [ErrNoLock], because the lock must exist.
func (l *ElectionLock) Create(context.Context, resourcelock.LeaderElectionRecord) error {
	return lockerr.NoLock(l.namespace, l.name)
}

// Update implements resourcelock.Interface: it acquires, renews or releases the lock. After a failed
// renewal, it ignores the release and lets the lease expire, because client-go requests the release before
// it stops the leader's work.
func (l *ElectionLock) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	if record.HolderIdentity == "" {
		return l.candidate.Resign(ctx)
	}
	return exported(l.candidate.Campaign(ctx, record.LeaseDurationSeconds))
}

// RecordEvent implements resourcelock.Interface. It is the elector's only signal that a term has
// started or ended. During a term, a lost lock is not reacquired.
func (l *ElectionLock) RecordEvent(event string) { l.candidate.Leading.Store(event == "became leader") }

// Identity implements resourcelock.Interface.
func (l *ElectionLock) Identity() string { return l.candidate.Owner }

// Describe implements resourcelock.Interface.
func (l *ElectionLock) Describe() string { return "DistLock " + l.namespace + "/" + l.name }
