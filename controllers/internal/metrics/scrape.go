package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/internal/protocol"
)

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("distlock_"+name, help, labels, nil)
}

var (
	missingDesc      = newDesc("missing_policies", "DistLock's admission policies and bindings that are absent, differ from those of this version or do not compile.")
	hubDesc          = newDesc("hub_reachable", "1 if the hub answers this replica, and 0 if it does not.", "hub")
	holdsDesc        = newDesc("holds", "Holds of the lock.", "namespace", "lock")
	waitingDesc      = newDesc("waiting", "Jobs and LockClaims that wait for the lock.", "namespace", "lock")
	heldSinceDesc    = newDesc("held_since_timestamp_seconds", "When the oldest hold of the lock was granted; absent while it is free.", "namespace", "lock")
	waitingSinceDesc = newDesc("waiting_since_timestamp_seconds", "When the first in the lock's queue joined it; absent while nobody waits.", "namespace", "lock")
	waitingForDesc   = newDesc("waiting_for", "1 for what has to happen before the first that waits is granted the lock; absent while nobody waits.", "namespace", "lock", "reason")
	closedDesc       = newDesc("closed_seconds", "How long the lock is closed after its last hold ended; absent while it is open.", "namespace", "lock")
	grantsDesc       = newDesc("grants_total", "Holds granted.", "namespace", "lock")
	releasesDesc     = newDesc("releases_total", "Holds that ended in any way but an expired lease.", "namespace", "lock")
	expiriesDesc     = newDesc("expiries_total", "Holds that ended after their lease had run out.", "namespace", "lock")
	givenUpDesc      = newDesc("given_up_total", "Jobs that gave up waiting.", "namespace", "lock", "reason")
	revocationsDesc  = newDesc("revocations_total", "Holders asked to stop.", "namespace", "lock", "reason")
)

// Describe implements prometheus.Collector.
func (m *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, c := range []prometheus.Collector{m.wait, m.hold, m.conflicts, m.jobsWithoutLock, m.refused} {
		c.Describe(ch)
	}
	for _, d := range []*prometheus.Desc{
		missingDesc, missingLockDesc, hubDesc, holdsDesc, waitingDesc, heldSinceDesc, waitingSinceDesc, waitingForDesc, closedDesc,
		grantsDesc, releasesDesc, expiriesDesc, revocationsDesc, givenUpDesc,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. A replica that doesn't lead shows no metrics of
// locks.
func (m *Collector) Collect(ch chan<- prometheus.Metric) {
	for _, c := range []prometheus.Collector{m.conflicts, m.jobsWithoutLock, m.refused} {
		c.Collect(ch)
	}
	rows, missing := m.rows()
	if missing >= 0 {
		ch <- prometheus.MustNewConstMetric(missingDesc, prometheus.GaugeValue, float64(missing))
	}
	if m.Hubs != nil {
		for hub, answers := range m.Hubs() {
			ch <- prometheus.MustNewConstMetric(hubDesc, prometheus.GaugeValue, map[bool]float64{true: 1}[answers], hub)
		}
	}
	if !m.leads() {
		return
	}
	m.wait.Collect(ch)
	m.hold.Collect(ch)
	m.collectMissingLocks(ch)
	for i := range rows {
		rows[i].show(ch)
	}
}

// row is a copy of a lock's figures, so that the controller need not wait for a scrape.
type row struct {
	lockFigures
	lock types.NamespacedName
	held int
	// since is when the oldest hold was granted; zero: there is none.
	since time.Time
}

func (m *Collector) rows() (rows []row, missing int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	rows = make([]row, 0, len(m.locks))
	for lock, f := range m.locks {
		rows = append(rows, row{lockFigures: *f, lock: lock, held: len(f.holds), since: f.oldest()})
	}
	return rows, m.missing
}

// show sends the metrics of one lock.
func (r *row) show(ch chan<- prometheus.Metric) {
	send := func(d *prometheus.Desc, t prometheus.ValueType, v float64, reason ...string) {
		ch <- prometheus.MustNewConstMetric(d, t, v, append([]string{r.lock.Namespace, r.lock.Name}, reason...)...)
	}
	send(holdsDesc, prometheus.GaugeValue, float64(r.held))
	send(waitingDesc, prometheus.GaugeValue, float64(r.waiting))
	if !r.since.IsZero() {
		send(heldSinceDesc, prometheus.GaugeValue, unixSeconds(r.since))
	}
	if !r.waitingSince.IsZero() {
		send(waitingSinceDesc, prometheus.GaugeValue, unixSeconds(r.waitingSince))
	}
	if r.waitingFor != "" {
		send(waitingForDesc, prometheus.GaugeValue, 1, r.waitingFor)
	}
	if r.closed > 0 {
		send(closedDesc, prometheus.GaugeValue, float64(r.closed))
	}
	send(grantsDesc, prometheus.CounterValue, float64(r.grants))
	send(releasesDesc, prometheus.CounterValue, float64(r.releases))
	send(expiriesDesc, prometheus.CounterValue, float64(r.expiries))
	for _, reason := range protocol.GiveUpReasons {
		send(givenUpDesc, prometheus.CounterValue, float64(r.givenUp[reason]), reason)
	}
	for by, n := range r.revocations {
		send(revocationsDesc, prometheus.CounterValue, float64(n), revoker(by).String())
	}
}

func unixSeconds(t time.Time) float64 { return float64(t.UnixMicro()) / 1e6 }
