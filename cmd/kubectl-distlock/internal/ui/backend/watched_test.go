package backend

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/watches"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/watches/watchestest"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// maxDataAges has the ages up to which the manual calls data Live, by period.
var maxDataAges = map[time.Duration]time.Duration{watches.LivePeriod: 10 * time.Second, slowPeriod: 34 * time.Second}

// forEachPeriod runs a test on virtual time for each period, once a healthy server has been watched for a while.
func forEachPeriod(t *testing.T, fault watchestest.Fault, test func(t *testing.T, w *watched, server *watchestest.Server, maxDataAge time.Duration)) {
	for period, maxDataAge := range maxDataAges {
		t.Run(fmt.Sprint(fault, "/", period), func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				server := watchestest.NewServer()
				w := newWatched(func() {}, func(metav1.Object) bool { return true }, period)
				go w.run(t.Context(), watches.Series{Client: server, Kind: &v1alpha1.DistLockList{}})
				retry.Sleep(t.Context(), 2*maxDataAge)
				test(t, w, server, maxDataAge)
			})
		})
	}
}

// While reads work, the data stays current, and is never confirmed for a time after a change that it lacks.
func TestWatched_StaysCurrentWithFaultyWatches(t *testing.T) {
	for _, fault := range append(watchestest.WatchFaults, watchestest.Healthy) {
		forEachPeriod(t, fault, func(t *testing.T, w *watched, server *watchestest.Server, maxDataAge time.Duration) {
			server.SetFault(fault)
			retry.Sleep(t.Context(), 2*maxDataAge) // the data can get old once, while the fault is being found
			for range 10 {
				changed := time.Now()
				version := server.Change()
				for time.Since(changed) <= maxDataAge {
					retry.Sleep(t.Context(), 130*time.Millisecond)
					f := w.state()
					if !f.IsCurrent() {
						t.Fatalf("the data is %s old: %v", f.Age(), f.Failure)
					}
					if f.Confirmed.After(changed) && w.list()[0].GetResourceVersion() != version {
						t.Fatalf("data without a change was confirmed %s after it", f.Confirmed.Sub(changed))
					}
				}
			}
		})
	}
}

// An outage is noticed in time, with an age that covers all of it. It causes few requests, and the data then catches up.
func TestWatched_Outage(t *testing.T) {
	for _, fault := range watchestest.Outages {
		forEachPeriod(t, fault, func(t *testing.T, w *watched, server *watchestest.Server, maxDataAge time.Duration) {
			server.SetFault(fault)
			before := server.Counts().All
			version := server.Change()
			retry.Sleep(t.Context(), maxDataAge)
			if f := w.state(); f.IsCurrent() || f.Age() < maxDataAge {
				t.Errorf("the data counts as %s old", f.Age())
			}
			retry.Sleep(t.Context(), 70*time.Second-maxDataAge)
			if n := server.Counts().All - before; n > 40 {
				t.Errorf("it sent %d requests", n)
			}
			server.SetFault(watchestest.Healthy)
			retry.Sleep(t.Context(), maxDataAge)
			if f := w.state(); !f.IsCurrent() || w.list()[0].GetResourceVersion() != version {
				t.Errorf("after the outage, it has %+v and %v", f, w.list())
			}
		})
	}
}

// An idle page sends few requests, and stays current.
func TestWatched_IdleRequests(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		server := watchestest.NewServer()
		b := New(t.Context(), server, nil, "", "")
		retry.Sleep(t.Context(), time.Minute+time.Second)
		before := server.Counts().All
		for range 60 {
			retry.Sleep(t.Context(), time.Second)
			if f := b.View(ui.Query{}).Freshness; !f.IsCurrent() {
				t.Fatalf("the view is %s old", f.Age())
			}
		}
		if n := server.Counts().All - before; n > 73 {
			t.Errorf("it sent %d requests in a minute", n)
		}
	})
}
