// Package linearizability lets many processes take turns at locks while everything fails
// that can fail. Then it checks what they saw: there must be an order in which a lock and a
// fenced register could have done all of it, one thing after the other.
//
// It is a module of its own, so that DistLock doesn't require its dependencies.
package linearizability

import (
	"github.com/anishathalye/porcupine"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// state is the state of a lock, or of a register, as far as their users know it.
type state struct {
	token   int64 // the greatest token that was granted, or that has written
	alone   bool  // held Exclusively
	local   int   // the process whose goroutines pass on the last hold; 0: nobody does
	permits int   // held by Shared holds
	value   string
}

// These are the operations on a lock. Permits 0 means Exclusive. Capacity 0 means no limit.
type (
	grant struct {
		token             int64
		permits, capacity int
		local             int
	}
	end struct{ permits int }
)

// write is the operation on a register.
type write struct {
	token         int64
	value, before string
	outcome       history.Outcome
}

// model is what locks and registers promise. There is one Exclusive hold alone, or Shared
// ones within the capacity. Tokens rise, and those that are granted together have the same
// one. So have local turns, which are one after the other all the same. A register refuses lower tokens. The model doesn't know how DistLock does this.
var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(before, operation, _ any) (legal bool, after any) {
		s := before.(state)
		switch o := operation.(type) {
		case grant:
			if o.permits == 0 {
				passedOn := o.token == s.token && o.local != 0 && o.local == s.local
				legal = !s.alone && s.permits == 0 && (o.token > s.token || passedOn)
			} else {
				fits := o.capacity == 0 || s.permits+o.permits <= o.capacity
				legal = !s.alone && fits && (o.token > s.token || o.token == s.token && s.permits > 0)
			}
			s.token, s.alone, s.local, s.permits = o.token, o.permits == 0, o.local, s.permits+o.permits
		case end:
			legal = s.alone == (o.permits == 0) && s.permits >= o.permits
			s.alone, s.permits = false, s.permits-o.permits
		case write:
			fresh := o.token >= s.token
			legal = o.outcome == history.Unknown || fresh == (o.outcome == history.Accepted) && (!fresh || o.before == s.value)
			if fresh {
				s.token, s.value = o.token, o.value
			}
		}
		return legal, s
	},
}
