package overload

import (
	"math"
	"time"
)

// oneCancellation is the time within which cancellations count as one, such as those of an errgroup.
const oneCancellation = 25 * time.Millisecond

// patience estimates after how long a client's callers cancel their waiting requests. The zero value knows of none.
type patience struct {
	// weight is the number of recent cancellations, minus that of the requests that have waited longer without one. It
	// drops to 1/e within evidenceTimeouts mean waits.
	weight float64
	// mean and deviation describe the waits of the canceled requests.
	mean, deviation time.Duration
	updated         time.Time
}

func (p patience) weightAt(now time.Time) float64 {
	if p.mean == 0 {
		return 0
	}
	memory := evidenceTimeouts * p.mean
	return p.weight * math.Exp(-now.Sub(p.updated).Seconds()/memory.Seconds())
}

// afterCancellation returns the estimate after a request was canceled that had waited for the given time.
func (p patience) afterCancellation(waited time.Duration, now time.Time) patience {
	if now.Sub(p.updated) < oneCancellation {
		return p
	}
	weight := p.weightAt(now) + 1
	towards := func(average, sample time.Duration) time.Duration {
		return average + time.Duration(float64(sample-average)/weight)
	}
	mean := towards(p.mean, waited)
	return patience{weight: weight, mean: mean, deviation: towards(p.deviation, (waited - mean).Abs()), updated: now}
}

// afterWait returns the estimate after a request has ended in any other way.
func (p patience) afterWait(waited time.Duration, now time.Time) patience {
	if waited > p.mean {
		p.weight = max(p.weightAt(now)-1, 0)
		p.updated = now
	}
	return p
}

// limit returns the wait within which most callers cancel, or zero if they do not. One cancellation shows nothing.
func (p patience) limit(now time.Time) time.Duration {
	if p.weightAt(now) <= 1 {
		return 0
	}
	return p.mean + 2*p.deviation
}

// expect returns a request with the deadline that its caller probably has, if callers cancel within the limit. That
// deadline leaves half of the time for the work. A request keeps its own deadline once it has outlasted the canceled
// ones, or if it would time out before it could show that.
func (p patience) expect(req request, limit time.Duration, now time.Time) request {
	outlastedAt := req.joinedAt.Add(limit * 5 / 4)
	if !now.Before(outlastedAt) || req.hasTimedOut(outlastedAt) || req.aheadSeconds > 0 {
		return req
	}
	req.timeout = p.mean / 2
	req.deadline = req.joinedAt.Add(req.timeout)
	req.learned = true
	return req
}
