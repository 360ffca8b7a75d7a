package admission

import "time"

// class groups the requests with a similar timeout and the same priority. A lock can be overloaded for
// one class and serve all requests of another.
type class struct {
	magnitude    int // of the timeout, in base two
	aheadSeconds int32
}

// overload is the evidence that a lock cannot serve a class. Both parts expire at the given times.
type overload struct {
	// failing shows that requests run out of time.
	failing time.Time
	// confirmed shows that caution is not the only reason: the queue was too long even at the estimated
	// pace, or it became short enough for a cautious request.
	confirmed time.Time
}

// record renews the parts of the evidence for an overload of the request's class.
func (l *Line) record(t *Ticket, failing, confirmed bool) {
	if !failing && !confirmed {
		return
	}
	o, until := l.overloads[t.class], time.Now().Add(memory*t.timeout)
	if failing {
		o.failing = until
	}
	if confirmed {
		o.confirmed = until
	}
	l.overloads[t.class] = o
}

func (l *Line) isOverloaded(t *Ticket, now time.Time) bool {
	o := l.overloads[t.class]
	return t.timeout < maxCautiousTimeout && now.Before(o.failing) && now.Before(o.confirmed)
}

// isDelayedByStall reports whether one long hold explains a request's wait. The queue then moves at its usual
// pace afterwards. A multi-lock request has no reliable count of the waiters, so it stays cautious.
func (l *Line) isDelayedByStall(t *Ticket, load Load, now time.Time) bool {
	return now.Sub(load.Stalled) < t.timeout && !l.multiLock && !l.isOverloaded(t, now)
}
