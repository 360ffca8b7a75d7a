package metrics

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/request"
)

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("distlock_"+name, help, labels, nil)
}

var (
	keysDesc         = newDesc("keys", "Per-key locks in the cluster.")
	keysLimitDesc    = newDesc("keys_limit", "Number of per-key locks at which new keys are rejected.")
	missingDesc      = newDesc("missing_policies", "Admission policies and bindings that are missing, modified or invalid.")
	hubDesc          = newDesc("hub_reachable", "1 if this replica can reach the hub, and 0 otherwise.", "hub")
	holdsDesc        = newDesc("holds", "Current holds.", "namespace", "lock")
	waitingDesc      = newDesc("waiting", "Waiting Jobs and LockClaims.", "namespace", "lock")
	heldSinceDesc    = newDesc("held_since_timestamp_seconds", "When the oldest hold was granted. Absent while the lock is free.", "namespace", "lock")
	waitingSinceDesc = newDesc("waiting_since_timestamp_seconds", "When the first waiter began to wait. Absent without waiters.", "namespace", "lock")
	waitingForDesc   = newDesc("waiting_for", "1 for the reason that blocks the first waiter. Absent without waiters.", "namespace", "lock", "reason")
	cooldownDesc     = newDesc("closed_seconds", "Length of the current cooldown. Absent otherwise.", "namespace", "lock")
	alertAfterDesc   = newDesc("alert_after_seconds", "The annotation distlock.dev/alert-after; +Inf for never. Absent without it.", "namespace", "lock")
	grantsDesc       = newDesc("grants_total", "Holds granted.", "namespace", "lock")
	releasesDesc     = newDesc("releases_total", "Holds that ended other than by lease expiry.", "namespace", "lock")
	expiriesDesc     = newDesc("expiries_total", "Holds whose lease expired, or whose pod did not start in time.", "namespace", "lock")
	givenUpDesc      = newDesc("given_up_total", "Requests that this replica has ended without a grant.", "namespace", "lock", "reason")
	revocationsDesc  = newDesc("revocations_total", "Revoked holds.", "namespace", "lock", "reason")
)

// Describe implements prometheus.Collector.
func (m *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, c := range []prometheus.Collector{m.wait, m.hold, m.conflicts, m.jobsWithoutLock, m.rejections} {
		c.Describe(ch)
	}
	for _, d := range []*prometheus.Desc{
		missingDesc, missingLockDesc, problemDesc, alertAfterDesc, hubDesc, holdsDesc, waitingDesc, heldSinceDesc, waitingSinceDesc, waitingForDesc, cooldownDesc,
		grantsDesc, releasesDesc, expiriesDesc, revocationsDesc, givenUpDesc, keysDesc, keysLimitDesc,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. Of the lock metrics, a follower exports only the requests that it has ended.
func (m *Collector) Collect(ch chan<- prometheus.Metric) {
	for _, c := range []prometheus.Collector{m.conflicts, m.jobsWithoutLock, m.rejections} {
		c.Collect(ch)
	}
	rows, missing := m.rows()
	if missing >= 0 {
		ch <- prometheus.MustNewConstMetric(missingDesc, prometheus.GaugeValue, float64(missing))
	}
	if m.Keys != nil {
		keys, limit := m.Keys()
		ch <- prometheus.MustNewConstMetric(keysDesc, prometheus.GaugeValue, float64(keys))
		ch <- prometheus.MustNewConstMetric(keysLimitDesc, prometheus.GaugeValue, float64(limit))
	}
	if m.Hubs != nil {
		for hub, reachable := range m.Hubs() {
			ch <- prometheus.MustNewConstMetric(hubDesc, prometheus.GaugeValue, map[bool]float64{true: 1}[reachable], hub)
		}
	}
	for _, r := range rows {
		r.collectGivenUp(ch)
	}
	if !m.leads() {
		return
	}
	m.wait.Collect(ch)
	m.hold.Collect(ch)
	for _, p := range m.problemMetrics() {
		ch <- p
	}
	for _, r := range rows {
		r.collect(ch)
	}
}

// row is a snapshot of the locks in one series, so that a scrape does not block the controller.
type row struct {
	counters
	lock                types.NamespacedName
	held, waiting       int
	since, waitingSince time.Time // the oldest hold and waiter; zero if there is none
	waitingFor          []string
	cooldown            int32
	alertAfter          float64
	maxHoldExceeded     bool // the problem
}

func (m *Collector) rows() (rows map[types.NamespacedName]*row, missing int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	rows = make(map[types.NamespacedName]*row, len(m.series.byLabel))
	for label, s := range m.series.byLabel {
		rows[label] = &row{counters: s.counters, lock: label}
	}
	for _, f := range m.locks {
		r := rows[f.label]
		r.add(f)
		var alertAfter float64
		if source := m.locks[f.alertSource]; source != nil {
			alertAfter = source.alertAfter
		}
		r.alertAfter = max(r.alertAfter, alertAfter)
		hasRestartedJob := !f.restartedJobCreated.IsZero()
		if hasRestartedJob && diagnosis.ReachesThreshold(m.clock.Since(f.restartedJobCreated), alertAfter) {
			r.maxHoldExceeded = true
		}
	}
	return rows, m.missing
}

func (r *row) add(f *lockStats) {
	r.held += len(f.holds)
	r.waiting += f.waiting
	r.cooldown = max(r.cooldown, f.cooldown)
	r.waitingSince = earliest(r.waitingSince, f.waitingSince)
	for _, h := range f.holds {
		r.since = earliest(r.since, h.acquired)
	}
	if f.waitingFor != "" && !slices.Contains(r.waitingFor, f.waitingFor) {
		r.waitingFor = append(r.waitingFor, f.waitingFor)
	}
}

// earliest ignores zero times.
func earliest(a, b time.Time) time.Time {
	bIsEarlier := !b.IsZero() && b.Before(a)
	if a.IsZero() || bIsEarlier {
		return b
	}
	return a
}

// collect sends the leader's metrics of one lock.
func (r *row) collect(ch chan<- prometheus.Metric) {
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
	for _, reason := range r.waitingFor {
		send(waitingForDesc, prometheus.GaugeValue, 1, reason)
	}
	if r.cooldown > 0 {
		send(cooldownDesc, prometheus.GaugeValue, float64(r.cooldown))
	}
	if r.alertAfter > 0 {
		send(alertAfterDesc, prometheus.GaugeValue, r.alertAfter)
	}
	if r.maxHoldExceeded {
		send(problemDesc, prometheus.GaugeValue, 1, string(MaxHoldExceeded))
	}
	send(grantsDesc, prometheus.CounterValue, float64(r.grants))
	send(releasesDesc, prometheus.CounterValue, float64(r.releases))
	send(expiriesDesc, prometheus.CounterValue, float64(r.expiries))
	for by, n := range r.revocations {
		send(revocationsDesc, prometheus.CounterValue, float64(n), revocationCause(by).String())
	}
}

// collectGivenUp sends the numbers of a lock's requests that this replica has ended.
func (r *row) collectGivenUp(ch chan<- prometheus.Metric) {
	for _, reason := range request.GiveUpReasons {
		ch <- prometheus.MustNewConstMetric(givenUpDesc, prometheus.CounterValue, float64(r.givenUp[reason]), r.lock.Namespace, r.lock.Name, reason)
	}
}

func unixSeconds(t time.Time) float64 { return float64(t.UnixMicro()) / 1e6 }
