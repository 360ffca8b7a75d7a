package ui

import "time"

// Freshness is the evidence that some data matches the cluster. The absence of errors is no evidence, because a broken
// tunnel and a frozen process report none.
type Freshness struct {
	// Confirmed is the time up to which the data has every change. It is zero until the data has been read.
	Confirmed time.Time
	// MaxAge is how long after Confirmed the data counts as current.
	MaxAge time.Duration
	// Failure is why the last attempt to read the data has failed, or nil.
	Failure error
}

// Age returns the time since the last confirmation. It uses whichever clock has advanced more, because the monotonic one can
// stop while the machine is suspended.
func (f Freshness) Age() time.Duration {
	return max(time.Since(f.Confirmed), time.Since(f.Confirmed.Round(0)))
}

// CurrentFor returns how much longer the data counts as current without another confirmation, or zero. Nothing else
// decides that: the page only counts this time down.
func (f Freshness) CurrentFor() time.Duration {
	if f.Confirmed.IsZero() || f.Failure != nil {
		return 0
	}
	return max(f.MaxAge-f.Age(), 0)
}

// IsCurrent reports whether CurrentFor has time left.
func (f Freshness) IsCurrent() bool { return f.CurrentFor() > 0 }
