package overload

import (
	"math"
	"time"
)

// This file covers callers that give up by canceling their context, such as the handlers of an HTTP server whose clients hang
// up. Their requests have no deadline, or a much later one, so the model would queue them all, and they would leave the queue
// at the same cost as a timeout. Each Line for a single lock therefore learns after how long its callers cancel, and gives
// the model a deadline that is derived from that. The learned deadline never ends a request.

// oneCancellation is the time within which cancellations count as one, such as those of an errgroup.
const oneCancellation = 25 * time.Millisecond

// cancelEstimate estimates after how long a client's callers cancel their waiting requests. The zero value knows of none.
type cancelEstimate struct {
	// weight is the number of recent cancellations, minus that of the requests that have waited longer without one. It
	// drops to 1/e within evidenceTimeouts mean waits.
	weight float64
	// mean and deviation describe the waits of the canceled requests.
	mean, deviation time.Duration
	updated         time.Time
}

func (e cancelEstimate) weightAt(now time.Time) float64 {
	if e.mean == 0 {
		return 0
	}
	memory := evidenceTimeouts * e.mean
	return e.weight * math.Exp(-now.Sub(e.updated).Seconds()/memory.Seconds())
}

// afterCancellation returns the estimate after a request was canceled that had waited for the given time.
func (e cancelEstimate) afterCancellation(waited time.Duration, now time.Time) cancelEstimate {
	if now.Sub(e.updated) < oneCancellation {
		return e
	}
	weight := e.weightAt(now) + 1
	towards := func(average, sample time.Duration) time.Duration {
		return average + time.Duration(float64(sample-average)/weight)
	}
	mean := towards(e.mean, waited)
	return cancelEstimate{weight: weight, mean: mean, deviation: towards(e.deviation, (waited - mean).Abs()), updated: now}
}

// afterWait returns the estimate after a request has ended in any other way.
func (e cancelEstimate) afterWait(waited time.Duration, now time.Time) cancelEstimate {
	if waited > e.mean {
		e.weight = max(e.weightAt(now)-1, 0)
		e.updated = now
	}
	return e
}

// limit returns the wait within which most callers cancel, or zero if they do not. One cancellation shows nothing.
func (e cancelEstimate) limit(now time.Time) time.Duration {
	if e.weightAt(now) <= 1 {
		return 0
	}
	return e.mean + 2*e.deviation
}

// expect returns a request with the deadline that its caller probably has, if callers cancel within the limit. That
// deadline leaves half of the time for the work. A request keeps its own deadline once it has outlasted the canceled
// ones, or if it would time out before it could show that.
func (e cancelEstimate) expect(req request, limit time.Duration, now time.Time) request {
	outlastedAt := req.joinedAt.Add(limit * 5 / 4)
	if !now.Before(outlastedAt) || req.hasTimedOut(outlastedAt) || req.aheadSeconds > 0 {
		return req
	}
	req.timeout = e.mean / 2
	req.deadline = req.joinedAt.Add(req.timeout)
	req.learned = true
	return req
}
