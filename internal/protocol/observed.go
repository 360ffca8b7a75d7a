package protocol

// Machines' clocks can differ, so no observer expires a hold by comparing its renewTime with the local clock (rule: the
// holder stops first). It records when it saw the value change, and measures the lease from then. That is never before
// the holder sent its renewal. A cooldown is timed in the same way, except that a new controller replica can backdate
// its start to a stored time.

import "github.com/distlock-dev/distlock/api/v1alpha1"

// ObservedHold records since when a hold has been unchanged. T is the observer's clock reading. The zero value means
// no hold.
type ObservedHold[T any] struct {
	Token     int64
	RenewTime int64 // Unix microseconds; only compared to see whether it changed
	First     T     // when this observer first saw the hold
	Changed   T     // when this observer last saw it change
}

// Observe returns the record after another observation of the hold.
func (s ObservedHold[T]) Observe(h v1alpha1.Hold, now T) ObservedHold[T] {
	renewed := h.RenewTime.UnixMicro()
	switch {
	case s.Token != h.FencingToken:
		return ObservedHold[T]{Token: h.FencingToken, RenewTime: renewed, First: now, Changed: now}
	case s.RenewTime != renewed:
		s.RenewTime = renewed
		s.Changed = now
	}
	return s
}

// ObservedCooldown records since when a lock has been in cooldown.
type ObservedCooldown[T any] struct {
	Token   int64
	Seconds int32
	First   T
}

// Observe returns the record after another observation of the lock.
func (s ObservedCooldown[T]) Observe(l v1alpha1.DistLockStatus, now T) ObservedCooldown[T] {
	if s.Token == l.FencingToken && s.Seconds == l.ClosedSeconds {
		return s
	}
	return ObservedCooldown[T]{l.FencingToken, l.ClosedSeconds, now}
}
