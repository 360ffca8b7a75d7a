package metrics

import (
	"maps"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"
)

var (
	missingLockDesc = newDesc("missing_lock_waiters", "Jobs and LockClaims waiting for a lock that does not exist, or is hidden from their namespace.", "namespace", "lock")
	problemDesc     = newDesc("lock_problem", "1 for each problem that affects only this lock.", "namespace", "lock", "reason")
)

// Problem is the reason label of distlock_lock_problem.
type Problem string

// The values of Problem.
const (
	// MalformedStatus means that older programs can't decode the lock, and that it is not yet repaired.
	MalformedStatus Problem = "MalformedStatus"
	// UnknownHub means that spec.hub names a hub without a kubeconfig.
	UnknownHub Problem = "UnknownHub"
	// ReconcileFailing means that the last reconcile of the lock failed.
	ReconcileFailing Problem = "ReconcileFailing"
	// RunsSkipped means that a CronJob's recent runs were all skipped.
	RunsSkipped Problem = "RunsSkipped"
	// HolderNotStarted means that a Job is blocking waiters, and has started no regular container for ten minutes.
	HolderNotStarted Problem = "HolderNotStarted"
	// Backlog means that the waiting runs of a CronJob are accumulating.
	Backlog Problem = "Backlog"
	// RequestRejected means that the lock, as configured, is never granted to a waiter from an allowed namespace.
	RequestRejected Problem = "RequestRejected"
	// HubRejected means that the lock's hub rejects a waiter, or issues tokens that are too low.
	HubRejected Problem = "HubRejected"
	// HubUnavailable means that the lock's hub is reachable, but its controller does not respond.
	HubUnavailable Problem = "HubUnavailable"
	// Repair means that a requested lock is being deleted or has exhausted its tokens. distlock_waiting_for ignores
	// multi-lock requests, and has the same reason, so that the two series raise one alert.
	Repair Problem = "repair"
)

// maxProblems limits the number of series per namespace, for problems and missing locks together.
const maxProblems = 100

// problem identifies a series in a namespace. A missing lock has no reason.
type problem struct {
	lock   string
	reason Problem
}

// SetMissingLock sets the number of waiters for a lock that does not exist. Zero removes the series.
func (m *Collector) SetMissingLock(lock types.NamespacedName, waiters int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setProblem(lock, "", waiters)
}

// SetHiddenLock sets the number of waiters in each namespace that must not learn whether a lock exists. Their series are
// those of a missing lock NAMESPACE/NAME in their own namespace, and count toward its limit.
func (m *Collector) SetHiddenLock(lock types.NamespacedName, waiters map[string]int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, namespace := range m.hiddenFrom[lock] {
		m.setProblem(types.NamespacedName{Namespace: namespace, Name: lock.String()}, "", 0)
	}
	delete(m.hiddenFrom, lock)
	for namespace, count := range waiters {
		m.setProblem(types.NamespacedName{Namespace: namespace, Name: lock.String()}, "", count)
		m.hiddenFrom[lock] = append(m.hiddenFrom[lock], namespace)
	}
}

// SetProblem records whether a lock has a problem.
func (m *Collector) SetProblem(lock types.NamespacedName, reason Problem, present bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	value := 0
	if present {
		value = 1
	}
	m.setProblem(lock, reason, value)
}

// SetRunsSkipped reports the problem RunsSkipped until the given time, which may have passed.
func (m *Collector) SetRunsSkipped(lock types.NamespacedName, until time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.skippedUntil[lock] = until
	if until.IsZero() {
		delete(m.skippedUntil, lock)
	}
}

// setProblem sets one series, or removes it if the value is zero. The caller must hold m.mu.
func (m *Collector) setProblem(lock types.NamespacedName, reason Problem, value int) {
	key := problem{lock.Name, reason}
	delete(m.problems[lock.Namespace], key)
	if len(m.problems[lock.Namespace]) == 0 {
		delete(m.problems, lock.Namespace)
	}
	if value == 0 || len(m.problems[lock.Namespace]) >= maxProblems {
		return
	}
	if m.problems[lock.Namespace] == nil {
		m.problems[lock.Namespace] = map[problem]int{}
	}
	m.problems[lock.Namespace][key] = value
}

func (m *Collector) problemMetrics() (all []prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.skippedUntil, func(lock types.NamespacedName, until time.Time) bool {
		return m.locks[lock] == nil || m.clock.Now().After(until)
	})
	for lock := range m.skippedUntil {
		all = append(all, prometheus.MustNewConstMetric(problemDesc, prometheus.GaugeValue, 1, lock.Namespace, lock.Name, string(RunsSkipped)))
	}
	for namespace, problems := range m.problems {
		for p, value := range problems {
			if p.reason == "" {
				all = append(all, prometheus.MustNewConstMetric(missingLockDesc, prometheus.GaugeValue, float64(value), namespace, p.lock))
			} else {
				all = append(all, prometheus.MustNewConstMetric(problemDesc, prometheus.GaugeValue, float64(value), namespace, p.lock, string(p.reason)))
			}
		}
	}
	return all
}
