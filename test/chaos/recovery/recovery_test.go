// Package recovery runs DistLock through the faults of a managed control plane, and reports how long each delays it.
// `make recovery` runs it. No other target does, because it takes minutes of real time.
package recovery

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

var withoutLevel = flag.Bool("recovery.without-level", false, "Omit DistLock's priority level, to show what a flood does to a default installation. The test then fails.")

const (
	// silence outlasts a default lease.
	silence = 20 * time.Second
	// idleTime lets the priority level lend its seats, which the API server adjusts every ten seconds.
	idleTime  = 25 * time.Second
	floodTime = 25 * time.Second
	outage    = 50 * time.Second
)

// scenario is DistLock at work on a control plane with two API servers.
type scenario struct {
	*controlPlane
	*workload
	report *tabwriter.Writer
}

// No fault lets holders overlap or revives a deleted request, and only the outage stops a holder.
func TestRecovery_ControlPlaneFaults(t *testing.T) {
	ctrl.SetLogger(logr.Discard())
	klog.SetLogger(logr.Discard())
	env.BuildController(t) // now, so that no compiler runs beside the workload
	env.BuildPlugin(t)
	plane := startControlPlane(t)
	ns := plane.Namespace(t)
	invariants.Enforce(t, plane.Client(), ns)
	forbidGrantsToDeleted(t, plane.Client(), ns)
	neighbors := newNeighbors(t, plane)
	plane.startReplicas(t)
	s := scenario{controlPlane: plane, workload: startWorkload(t, plane, ns), report: tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)}
	defer func() { fixture.Must(t, s.report.Flush()) }()
	s.printHeader()
	awaitProgress(t, s.activities, time.Now())

	s.measure(t, "No fault", func() { faults.Pause(t.Context(), idleTime) })
	stopFlood := neighbors.floodWorkloadLow(t)
	s.measure(t, "workload-low is saturated", func() { faults.Pause(t.Context(), floodTime) })
	stopLockFlood := neighbors.floodLockLevel(t)
	s.measure(t, "One account also floods distlock", func() { faults.Pause(t.Context(), floodTime) })
	stopLockFlood()
	stopFlood()
	awaitProgress(t, s.activities, time.Now())
	s.measure(t, "One replica's server is silent", func() { s.silence(t, s.servers[1]) })
	s.measure(t, "Rolling restart", func() {
		s.restart(t, s.servers[1])
		s.restart(t, s.servers[0])
	})
	s.measure(t, "Everyone's server is silent", func() { s.silence(t, s.servers[1]) }) // the last restart has moved all connections
	s.measureOutage(t)
}

// measure reports the longest pause of each activity during a fault that must stop no holder.
func (s scenario) measure(t *testing.T, fault string, inject func()) {
	t.Helper()
	began := time.Now()
	t.Log(began.Format(time.TimeOnly), fault)
	inject()
	ours := slices.DeleteFunc(slices.Clone(s.activities), func(a *activity) bool { return a.name == clientGo })
	awaitProgress(t, ours, time.Now())
	for _, a := range ours {
		if stops := a.stopsSince(began); len(stops) > 0 {
			t.Errorf("%s: the holder %q was stopped: %v", fault, a.name, stops)
		}
	}
	s.printRow(fault+": longest pause", began, func(a *activity) time.Duration { return a.longestPauseSince(began) })
}

// measureOutage reports how long after an outage each activity continues.
func (s scenario) measureOutage(t *testing.T) {
	t.Helper()
	began := time.Now()
	t.Log(began.Format(time.TimeOnly), "Outage")
	back := s.stopAll(t)
	awaitProgress(t, s.activities, back)
	for _, a := range s.activities {
		if stops := a.stopsSince(began); a.leased && (len(stops) > 0) == (a.name == longLease) {
			t.Errorf("outage: the holder %q was stopped %d times: %v", a.name, len(stops), stops)
		}
	}
	name := fmt.Sprintf("Outage of %.0f s: delay after its end", back.Sub(began).Seconds())
	s.printRow(name, began, func(a *activity) time.Duration { return a.firstAfter(back).Sub(back) })
}

func (s scenario) printHeader() {
	_, _ = fmt.Fprint(s.report, "Seconds; * if a holder was stopped")
	for _, a := range s.activities {
		_, _ = fmt.Fprint(s.report, "\t", a.name)
	}
	_, _ = fmt.Fprintln(s.report)
}

func (s scenario) printRow(name string, began time.Time, figure func(*activity) time.Duration) {
	_, _ = fmt.Fprint(s.report, name)
	for _, a := range s.activities {
		_, _ = fmt.Fprintf(s.report, "\t%.1f", figure(a).Seconds())
		if len(a.stopsSince(began)) > 0 {
			_, _ = fmt.Fprint(s.report, "*")
		}
	}
	_, _ = fmt.Fprintln(s.report)
}
