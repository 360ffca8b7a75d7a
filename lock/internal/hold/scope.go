package hold

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// This file records in a context which holds its code runs under. A hold "encloses" whatever uses a context that derives from
// the hold's. The client needs that to detect a request that would wait for its own caller, to reenter a hold, and to keep
// Close from releasing a hold that a running callback has acquired.

type scopeKey struct{}

func (h *Hold) enclose(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, h)
}

func innermost(ctx context.Context) *Hold {
	h, _ := ctx.Value(scopeKey{}).(*Hold)
	return h
}

// Enclosing returns the active holds that ctx was derived from, innermost first, with their parts.
func Enclosing(ctx context.Context) (holds []*Hold) {
	for h := innermost(ctx); h != nil; h = h.outer {
		if h.Active() {
			holds = append(holds, h.Tree()...)
		}
	}
	return holds
}

// Tree returns the hold followed by its parts, recursively.
func (h *Hold) Tree() []*Hold {
	holds := []*Hold{h}
	for _, part := range h.backing.Parts() {
		holds = append(holds, part.Tree()...)
	}
	return holds
}

// Within reports whether the hold is in the set, or was acquired with the context of one that is.
func (h *Hold) Within(holds sets.Set[*Hold]) bool {
	return h != nil && (holds.Has(h) || h.outer.Within(holds))
}

// Reenter returns a hold that shares the token of h and ends with it. Releasing it leaves h held.
func (h *Hold) Reenter(ctx context.Context) *Hold {
	grant := h.Grant
	grant.Once = ""
	inner := New(ctx, grant, Borrowed{h}, h.now)
	stop := h.OnEnd(func(cause error) {
		if !lockerr.IsLoss(cause) {
			cause = fmt.Errorf("%w: the enclosing hold was released", lockerr.ErrLost)
		}
		_ = inner.End(cause)
	})
	inner.OnEnd(func(error) { stop() })
	inner.interruptWith(h)
	return inner
}

// interruptWith interrupts h when other is interrupted, with the same cause.
func (h *Hold) interruptWith(other *Hold) {
	stop := context.AfterFunc(other.work, func() {
		if other.Active() {
			h.Interrupt(context.Cause(other.work))
		}
	})
	h.OnEnd(func(error) { stop() })
}

// Borrowed backs a hold with another hold that it does not release.
type Borrowed struct{ From *Hold }

// Remaining implements Backing.
func (b Borrowed) Remaining() time.Duration { return b.From.Remaining() }

// Verify implements Backing.
func (b Borrowed) Verify(ctx context.Context) error { return b.From.Check(ctx) }

// Release implements Backing.
func (Borrowed) Release(context.Context) error { return nil }

// Parts implements Backing.
func (b Borrowed) Parts() []*Hold { return []*Hold{b.From} }
