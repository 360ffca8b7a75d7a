package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// QuorumHold is one acquisition of a quorum lock. It reacquires clusters that return, and is
// permanently lost if it drops below a majority. It is safe for concurrent use.
type QuorumHold struct {
	request *quorumRequest
	token   int64

	ctx    context.Context //nolint:containedctx // it is what a hold is: a context that ends with it
	cancel context.CancelCauseFunc
	lost   chan struct{}

	mu    sync.Mutex
	holds []*Hold   // by cluster, the last one in each; nil: there was none
	end   time.Time // when it was lost; zero: it was not
}

// keepMember keeps the lock in one cluster, for as long as the hold lasts: when it has lost it there,
// it takes it again. held is nil where the lock is not held now.
func (h *QuorumHold) keepMember(i int, held *Hold) {
	for {
		if held != nil {
			if !h.join(i, held) {
				_ = held.Release(h.ctx)
				return
			}
			<-held.ctx.Done()
			if !h.goesOnWithout(i, context.Cause(held.ctx)) {
				return
			}
			_ = held.Release(h.ctx) // it may still be stored, and would keep the next one out
		}
		pause(h.ctx, wait.Jitter(h.request.lease/3, 0.3))
		if h.ctx.Err() != nil {
			return
		}
		held = h.request.tryMember(h.ctx, i).hold
	}
}

// join counts the hold of one cluster. It reports false if the whole hold is over.
func (h *QuorumHold) join(i int, held *Hold) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() != nil && h.holds[i] != held {
		return false
	}
	h.holds[i] = held
	return true
}

// goesOnWithout reports whether the hold lasts when that of one cluster has ended.
func (h *QuorumHold) goesOnWithout(i int, why error) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() != nil {
		return false
	}
	valid := 0
	for j, m := range h.holds {
		if j != i && m != nil && m.ctx.Err() == nil {
			valid++
		}
	}
	switch {
	case errors.Is(why, ErrRevoked): // in any cluster
		h.lose(h.request.in(i, why))
	case valid < h.request.majority():
		h.lose(h.lostMajority())
	default:
		return true
	}
	return false
}

func (h *QuorumHold) lostMajority() error {
	return fmt.Errorf("DistLock %s: %w in a majority of the clusters", h.request.name, ErrLost)
}

// lose ends the context, and the renewals in all clusters. Call it with h.mu.
func (h *QuorumHold) lose(why error) {
	if h.ctx.Err() != nil {
		return
	}
	if errors.Is(why, ErrLost) {
		h.end = time.Now().Add(min(0, majorityLeft(h.holds, h.request.majority())))
	}
	h.cancel(why)
	close(h.lost)
	for _, m := range h.holds {
		if m != nil {
			m.endContext()
		}
	}
}

// Token returns the fencing token, which exceeds that of every earlier QuorumHold on this lock.
func (h *QuorumHold) Token() int64 { return h.token }

// Context returns a context that is canceled when the hold is lost, released, or revoked in any
// cluster; [context.Cause] gives the reason.
func (h *QuorumHold) Context() context.Context { return h.ctx }

// Lost returns a channel that is closed when the hold is lost or revoked, but not on release.
func (h *QuorumHold) Lost() <-chan struct{} { return h.lost }

// ValidUntil returns the time by which the holder must stop unless a majority of renewals
// succeeds.
func (h *QuorumHold) ValidUntil() time.Time {
	now := time.Now() // first, as in Hold.ValidUntil
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.end.IsZero() {
		return h.end
	}
	return now.Add(majorityLeft(h.holds, h.request.majority()))
}

// majorityLeft is how long a majority of the holds is valid if none is renewed; zero or less if it is
// not valid now.
func majorityLeft(holds []*Hold, majority int) time.Duration {
	var left []time.Duration
	for _, m := range holds {
		if m == nil {
			continue
		}
		lasts := m.left(m.c.now())
		if errors.Is(context.Cause(m.ctx), ErrLost) { // it may have been taken away before its lease was over
			lasts = min(0, lasts)
		}
		left = append(left, lasts)
	}
	return atLeast(left, majority)
}

// atLeast returns the time for which at least n of these last; zero if there are not as many.
func atLeast(left []time.Duration, n int) time.Duration {
	if len(left) < n {
		return 0
	}
	slices.Sort(left)
	return left[len(left)-n]
}

// Check returns [ErrLost] if the hold has lost its majority, and [ErrRevoked] if a reachable
// cluster has revoked it. After any other error, the state is unknown.
func (h *QuorumHold) Check(ctx context.Context) error {
	if err := h.ended(); err != nil {
		return err
	}
	h.mu.Lock()
	holds := slices.Clone(h.holds)
	h.mu.Unlock()
	answers := make(chan error, len(holds))
	for _, m := range holds {
		if m != nil {
			go func() { answers <- m.Check(ctx) }()
		}
	}
	var late <-chan time.Time
	there, errs := 0, []error(nil)
	for range countHolds(holds) {
		select {
		case err := <-answers:
			if errors.Is(err, ErrRevoked) {
				return err
			}
			if errs = append(errs, err); err == nil {
				there++
			}
		case <-late:
			return h.ended()
		}
		if there >= h.request.majority() && late == nil { // the others may still say that it was revoked
			late = time.After(memberPatience / 10)
		}
	}
	if err := h.ended(); err != nil || there >= h.request.majority() {
		return err
	}
	return fmt.Errorf("DistLock %s: a majority of the clusters did not say whether the hold is there: %v", h.request.name, errors.Join(errs...)) //nolint:errorlint // one of them may say that it is lost there
}

// ended is why the hold has ended, also when only a clock shows it yet; nil while it lasts.
func (h *QuorumHold) ended() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if majorityLeft(h.holds, h.request.majority()) <= 0 {
		h.lose(h.lostMajority())
	}
	return context.Cause(h.ctx)
}

// Release releases the lock in all clusters. Stop the protected work first. It returns once a
// majority has responded and continues in the background. It is idempotent, works with a
// canceled ctx, and returns [ErrNotHeld] if the hold was lost.
func (h *QuorumHold) Release(ctx context.Context) error {
	h.mu.Lock()
	holds := slices.Clone(h.holds)
	if h.ctx.Err() == nil { // keepMember sees to those that were lost
		holds = slices.DeleteFunc(holds, func(m *Hold) bool { return m != nil && m.ctx.Err() != nil })
	}
	h.cancel(fmt.Errorf("DistLock %s: %w: it was released", h.request.name, ErrNotHeld))
	h.mu.Unlock()
	err := h.request.release(ctx, holds)
	if lost := h.ended(); isLoss(lost) {
		return fmt.Errorf("%w: %w", ErrNotHeld, lost)
	}
	return err
}

// release gives back the holds of all clusters, the first one last: others wait in its queue, and can
// then have the rest at once. Before that, it stops all renewals. It fails if too many did not answer.
func (q *Quorum) release(ctx context.Context, holds []*Hold) error {
	holds = slices.DeleteFunc(slices.Clone(holds), func(m *Hold) bool { return m == nil })
	answers, released, errs := make(chan error, len(holds)), 0, []error(nil)
	begin := func(m *Hold) { go func() { answers <- m.Release(ctx) }() }
	awaitAnswers := func(enough, asked int) {
		for released < enough && released+len(errs) < asked {
			if err := <-answers; err == nil {
				released++
			} else {
				errs = append(errs, err)
			}
		}
	}
	for _, m := range holds {
		m.endContext()
	}
	for i, m := range slices.Backward(holds) {
		if i == 0 {
			awaitAnswers(q.majority()-1, len(holds)-1)
		}
		begin(m)
	}
	awaitAnswers(q.majority(), len(holds))
	if released >= q.majority() {
		return nil
	}
	return errors.Join(errs...)
}
