package lease

// membership is whether a hold is in a session.
//
//	eligible ──▶ joining ──▶ bound
//	    │           │
//	    ▼           ▼
//	individual ◀─ leaving
//
// The controller ends a bound hold with its session. So the holder must stop with the session from the moment at which a
// binding might be stored, until the lock proves that none was (rule: the holder stops first).
type membership int

const (
	// individual means that the hold renews its own lease, and does not try to join a session.
	individual membership = iota
	// eligible means that the hold renews its own lease until a session is available.
	eligible
	// joining means that a binding was sent, and that each renewal repeats it.
	joining
	// bound means that a binding was stored, with the lease protocol.BoundLease.
	bound
	// leaving means that a renewal was rejected while joining. An earlier binding might still have been stored.
	leaving
)

// membershipEvent is something that a renewal does or learns.
type membershipEvent int

const (
	// bindingSent precedes the first renewal that binds the hold.
	bindingSent membershipEvent = iota
	// bindingStored means that such a renewal has succeeded.
	bindingStored
	// renewalRejected means that the API server has rejected a renewal, and would reject it again.
	renewalRejected
	// renewedUnbound means that another renewal has succeeded, and that the lock has no hold in a session. An earlier
	// binding can then only conflict.
	renewedUnbound
)

// after returns the membership that follows an event. Confirm can run concurrently with a renewal, so its rejection can
// precede bindingSent or bindingStored.
func (m membership) after(e membershipEvent) membership {
	switch {
	case e == bindingSent && m == eligible:
		return joining
	case e == bindingSent && m == individual:
		return leaving
	case e == bindingStored && m.endsWithSession():
		return bound
	case e == renewalRejected && m == eligible:
		return individual
	case e == renewalRejected && m == joining:
		return leaving
	case e == renewedUnbound && m == leaving:
		return individual
	}
	return m
}

// endsWithSession reports whether the lock has, or might have, the hold in a session.
func (m membership) endsWithSession() bool { return m == joining || m == bound || m == leaving }
