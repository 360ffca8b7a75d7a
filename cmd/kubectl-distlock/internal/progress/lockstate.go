package progress

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// stateTimeout limits the lookup of a lock's holder, which is only informational.
const stateTimeout = 5 * time.Second

// blockerOf describes what blocks a lock's first hold. It returns "" if nothing does, or if the hold can't be read.
func blockerOf(ctx context.Context, c *cli.Cluster, l *v1alpha1.DistLock) string {
	if len(l.Status.Holders) == 0 {
		return ""
	}
	h, blocker, _ := c.QuietInspector().Blocker(ctx, l.Namespace, l.Status.Holders[0])
	if blocker.Reason == diagnosis.ForPause {
		return diagnosis.PauseText(h.Claim)
	}
	return blocker.Detail
}

// StateNow reads a lock and describes why it is unavailable.
func StateNow(ctx context.Context, c *cli.Cluster, name string) string {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	if protocol.IsMultiLock(name) {
		var states []string
		for _, one := range protocol.LockNames(name) {
			states = append(states, one+" is "+StateNow(ctx, c, one))
		}
		return "not free at the same time: " + strings.Join(states, "; ")
	}
	l, err := c.Lock(ctx, name)
	if err != nil {
		return fmt.Sprintf("not free; its holder cannot be read: %v", err)
	}
	if pauses, _ := c.Pauses(ctx); len(pauses[name]) > 0 {
		return printable.Line(diagnosis.PausesText(pauses[name]))
	}
	if protocol.IsMarkedBehind(l) {
		return printable.Line(lockState(l) + "; " + protocol.ErrBehindParent.Error())
	}
	return printable.Line(strings.TrimSuffix(lockState(l)+"; "+blockerOf(ctx, c, l), "; "))
}

// WithPauseReason adds the reason to a status if a pause holds the lock.
func WithPauseReason(ctx context.Context, c *cli.Cluster, s WaitStatus, name string) WaitStatus {
	if !s.paused {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the waiter can't accept a grant meanwhile
	defer cancel()
	if pauses, _ := c.Pauses(ctx); len(pauses[name]) > 0 {
		s.Note = diagnosis.PausesText(pauses[name])
	}
	return s
}
