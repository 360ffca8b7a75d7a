package overload

import (
	"cmp"
	"testing"
	"time"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

const ms = time.Millisecond

func withTimeout(d time.Duration) request {
	return request{joinedAt: noon, deadline: noon.Add(d), timeout: d}
}

// timeOut returns a history in which a request with a timeout of two seconds has timed out in the queue some time ago.
func timeOut(ago time.Duration, load Load) func(*model) {
	return func(m *model) {
		m.queued++
		m.endInQueue(request{deadline: noon.Add(-ago), timeout: 2 * time.Second}, 2*time.Second, load, noon.Add(-ago))
	}
}

// queuedAfterTimeout returns a history in which a cautious request has just joined the queue and left it.
func queuedAfterTimeout(rivals int) func(*model) {
	return func(m *model) {
		req, load := withTimeout(2*time.Second), Load{Pace: 100 * ms, Rivals: rivals}
		timeOut(0, Load{})(m)
		m.beginDispatch(req, load, noon).tryQueue(req, true)
		m.endInQueue(req, 0, load, noon)
	}
}

// Each row says how many of a hundred equal requests join the queue after one observation.
func TestModel_Table(t *testing.T) {
	short, long := withTimeout(2*time.Second), withTimeout(time.Minute)
	urgent := short
	urgent.aheadSeconds = 60
	aged := request{joinedAt: noon.Add(-time.Second), deadline: noon.Add(time.Second), timeout: 2 * time.Second}
	duringLongHold := Load{Pace: time.Second, LongHold: noon, UsualPace: 100 * ms}
	for name, c := range map[string]struct {
		multiLock bool
		history   func(*model)
		load      Load
		request   request
		newest    request // if it is not one of them
		want      int
	}{
		"as many as fit":              {load: Load{Pace: 100 * ms}, request: short, want: 20},
		"behind other waiters":        {load: Load{Pace: 100 * ms, Others: 15}, request: short, want: 5},
		"free permits":                {load: Load{Pace: 100 * ms, Room: 30}, request: short, want: 50},
		"hopeless":                    {load: Load{Pace: 100 * ms, Waiting: 30}, request: short},
		"a slow lock keeps its order": {load: Load{Pace: time.Hour}, request: long, want: 100},
		"unknown pace":                {request: short, want: 8},
		"unknown pace among rivals":   {load: Load{Rivals: 3}, request: short, want: 2},
		"margin among many rivals":    {load: Load{Pace: 100 * ms, Rivals: manyRivals}, request: short, want: 13},
		"no time, but an idle lock":   {load: Load{Pace: 100 * ms}, request: withTimeout(ms), want: 1},
		"priority":                    {load: Load{Pace: 100 * ms, Waiting: 30}, request: urgent, want: 100},

		"overloaded":                   {history: timeOut(0, Load{}), load: Load{Pace: 100 * ms}, request: short, want: 1},
		"overloaded, long queue":       {history: timeOut(0, Load{}), load: Load{Pace: 100 * ms, Waiting: 8}, request: short},
		"overloaded, old observation":  {history: timeOut(0, Load{}), load: Load{Pace: 100 * ms, Unconfirmed: true}, request: short},
		"overloaded for another class": {history: timeOut(0, Load{}), load: Load{Pace: 100 * ms}, request: long, want: 100},
		"overload has ended":           {history: timeOut(6*time.Second, Load{}), load: Load{Pace: 100 * ms}, request: short, want: 20},

		"many rivals, resting":         {history: queuedAfterTimeout(manyRivals), load: Load{Pace: 100 * ms, Rivals: manyRivals}, request: short},
		"many rivals, after a timeout": {history: timeOut(0, Load{Rivals: manyRivals}), load: Load{Pace: 100 * ms, Rivals: manyRivals}, request: short},
		"fewer rivals, no rest":        {history: queuedAfterTimeout(manyRivals - 1), load: Load{Pace: 100 * ms, Rivals: manyRivals - 1}, request: short, want: 1},

		"busy lock that looks fast":      {load: Load{Pace: ms, Batch: 50}, request: short, want: 26},
		"busy lock among rivals":         {load: Load{Pace: 100 * ms, Batch: 50, Rivals: 3}, request: short, want: 20},
		"free permits among rivals":      {load: Load{Pace: 100 * ms, Batch: 20, Room: 30, Rivals: 3}, request: short, want: 50},
		"half of the timeout is left":    {load: Load{Pace: 100 * ms, Others: 2}, request: aged, want: 8},
		"the same on a busy lock":        {load: Load{Pace: 100 * ms, Others: 2, Batch: 50}, request: aged, newest: short, want: 8},
		"overloaded, and a newer waits":  {history: timeOut(0, Load{}), load: Load{Pace: 100 * ms, Waiting: 52, Batch: 50}, request: aged, newest: short},
		"overloaded, and no newer waits": {history: timeOut(0, Load{}), load: Load{Pace: 100 * ms, Waiting: 52, Batch: 50}, request: aged, want: 1},
		"overloaded, within one batch":   {history: timeOut(0, Load{}), load: Load{Pace: 100 * ms, Waiting: 50, Batch: 50}, request: short, want: 1},
		"overloaded, beyond one batch":   {history: timeOut(0, Load{}), load: Load{Pace: 100 * ms, Waiting: 58, Batch: 50}, request: short},

		"long hold":                  {load: duringLongHold, request: short, want: 20},
		"timeout during a long hold": {history: timeOut(0, duringLongHold), load: duringLongHold, request: short, want: 20},
		"long hold after short ones": {load: Load{Pace: time.Second, LongHold: noon, UsualPace: ms}, request: short, want: 40},
		"multi-lock, resting":        {multiLock: true, history: timeOut(time.Second, Load{}), load: Load{Rivals: 5}, request: short},
		"multi-lock, rested":         {multiLock: true, history: timeOut(4*time.Second, Load{}), load: Load{Rivals: 5}, request: short, want: 1},
		"multi-lock, few rivals":     {multiLock: true, history: timeOut(time.Second, Load{}), load: Load{Rivals: 2}, request: short, want: 1},
		"multi-lock, behind another": {multiLock: true, history: timeOut(time.Second, Load{}), load: Load{MultiLockWaits: true}, request: short},
	} {
		m := newModel(c.multiLock, func() float64 { return 0.5 })
		if c.history != nil {
			c.history(m)
		}
		const requests = 100
		state := m.beginDispatch(cmp.Or(c.newest, c.request), c.load, noon)
		for i := range requests {
			state.tryQueue(c.request, i == requests-1)
		}
		if m.queued != c.want {
			t.Errorf("%s: %d requests have joined the queue, want %d", name, m.queued, c.want)
		}
	}
}

// A patient request that would be served in time joins the queue at once, where later requests cannot pass it.
func TestModel_PatientRequestKeepsOrder(t *testing.T) {
	req := withTimeout(maxCautiousTimeout)
	for name, c := range map[string]struct {
		load        Load
		queued      int
		hasTimedOut bool // an earlier request of its class
	}{
		"a fast busy lock":  {load: Load{Batch: 10, Pace: 10 * ms, Waiting: 1000}},
		"an unknown pace":   {load: Load{Rivals: 10}, queued: 30},
		"after one timeout": {load: Load{Unconfirmed: true}, hasTimedOut: true},
	} {
		m := newModel(false, func() float64 { return 0 })
		m.queued = c.queued
		if c.hasTimedOut {
			m.recordFailing(req, noon)
			m.recordConfirmed(req, noon)
		}
		if !m.beginDispatch(req, c.load, noon).tryQueue(req, true) {
			t.Errorf("%s: the request stays outside the queue", name)
		}
	}
}
