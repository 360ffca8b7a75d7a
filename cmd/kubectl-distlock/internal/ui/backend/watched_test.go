package backend

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/watches"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/watches/watchestest"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// maxDataAge is the age up to which the manual calls data Live.
const maxDataAge = 10 * time.Second

// watchModel watches a healthy server for a while.
func watchModel(t *testing.T) (*watched, *watchestest.Server) {
	t.Helper()
	server := watchestest.NewServer()
	w := newWatched(func() {}, func(metav1.Object) bool { return true }, watches.LivePeriod)
	go w.run(t.Context(), watches.Series{Client: server, Kind: &v1alpha1.DistLockList{}, Period: watches.LivePeriod})
	retry.Sleep(t.Context(), 20*time.Second)
	return w, server
}

// While reads work, the data stays current, and is never confirmed for a time after a change that it lacks.
func TestWatched_StaysCurrentWithFaultyWatches(t *testing.T) {
	for _, fault := range append(watchestest.WatchFaults, watchestest.Healthy) {
		t.Run(string(fault), func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				w, server := watchModel(t)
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
		})
	}
}

// An outage is noticed in time, with an age that covers all of it. It causes few requests, and the data then catches up.
func TestWatched_Outage(t *testing.T) {
	for _, fault := range watchestest.Outages {
		t.Run(string(fault), func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				w, server := watchModel(t)
				server.SetFault(fault)
				before := server.Counts().All
				version := server.Change()
				retry.Sleep(t.Context(), maxDataAge)
				if f := w.state(); f.IsCurrent() || f.Age() < maxDataAge {
					t.Errorf("the data counts as %s old", f.Age())
				}
				retry.Sleep(t.Context(), time.Minute)
				if n := server.Counts().All - before; n > 40 {
					t.Errorf("it sent %d requests", n)
				}
				server.SetFault(watchestest.Healthy)
				retry.Sleep(t.Context(), maxDataAge)
				if f := w.state(); !f.IsCurrent() || w.list()[0].GetResourceVersion() != version {
					t.Errorf("after the outage, it has %+v and %v", f, w.list())
				}
			})
		})
	}
}
