// Package linearizability runs many lock clients under injected faults, and checks that their history is linearizable
// against a model of a lock and a fenced register.
package linearizability

import (
	"github.com/anishathalye/porcupine"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// state is the model's state of a lock or register.
type state struct {
	token   int64 // the greatest token that was granted, or that has written
	alone   bool  // held Exclusively
	local   int   // the process whose local turns share the last hold, or 0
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

// model specifies locks and registers, independently of DistLock's implementation. A lock has one Exclusive hold, or
// Shared holds within its capacity. Tokens increase, except that joint grants and sequential local turns share one. A
// register rejects lower tokens.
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
