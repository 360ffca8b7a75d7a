package metrics

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// docRow is a row of the table in docs/reference/metrics.md: metric, type, labels, meaning.
var docRow = regexp.MustCompile("(?m)^\\| `(distlock_[a-z_]+)` \\| (gauge|counter|histogram) \\|([^|]*)\\| [^|]+ \\|$")

// The metrics reference lists every metric with its type and labels.
func TestMetrics_Documented(t *testing.T) {
	docs, err := os.ReadFile("../../../docs/reference/metrics.md")
	fixture.Must(t, err)
	documented := map[string]string{}
	for _, row := range docRow.FindAllStringSubmatch(string(docs), -1) {
		documented[row[1]] = row[2] + strings.ReplaceAll(strings.ReplaceAll(strings.TrimRight(row[3], " "), ",", ""), "`", "")
	}
	shown := map[string]string{}
	for _, f := range gather(t, busyCollector(1)) {
		shown[f.GetName()] = strings.ToLower(f.GetType().String())
		for _, l := range f.GetMetric()[0].GetLabel() {
			shown[f.GetName()] += " " + l.GetName()
		}
	}
	// A scrape shows labels in the order of their names.
	inOrder := strings.NewReplacer("namespace lock", "lock namespace")
	for name, is := range documented {
		if documented[name] = inOrder.Replace(is); documented[name] != shown[name] {
			t.Errorf("%s: the docs say %q, a scrape %q", name, documented[name], shown[name])
		}
	}
	for name, is := range shown {
		if documented[name] == "" {
			t.Errorf("%s (%s) is not in the docs", name, is)
		}
	}
}

// Missing policies are reported once they have been checked.
func TestMetrics_MissingPoliciesAfterFirstCheck(t *testing.T) {
	m := New(clock.RealClock{}, leads(true))
	before := len(gather(t, m))
	m.SetMissingPolicies(0)
	if n := len(gather(t, m)); n != before+1 {
		t.Errorf("%d metrics before, %d after none were found missing", before, n)
	}
}

// Of the lock metrics, a follower exports only the requests that it has ended.
func TestMetrics_FollowerExportsOnlyGivenUp(t *testing.T) {
	m := busyCollector(3)
	m.leads = leads(false)
	families := gather(t, m)
	others := slices.DeleteFunc(slices.Clone(families), func(f *dto.MetricFamily) bool { return f.GetName() == "distlock_given_up_total" })
	if len(others) == len(families) {
		t.Error("distlock_given_up_total is missing")
	}
	for _, f := range others {
		ofHub := f.GetName() == "distlock_hub_reachable"
		if len(f.GetMetric()) != 1 || len(f.GetMetric()[0].GetLabel()) != 0 && !ofHub {
			t.Errorf("%s has labels, or more than one series", f.GetName())
		}
	}
}

// Each lock has a bounded number of series.
func TestMetrics_BoundedSeriesPerLock(t *testing.T) {
	count := func(locks int) (n int) {
		for _, f := range gather(t, busyCollector(locks)) {
			n += len(f.GetMetric())
		}
		return n
	}
	if got := count(1001) - count(1); got != 1000*20 {
		t.Errorf("1,000 locks more have %d series more, want 20 for each", got)
	}
}

// This measures a whole scrape, of which only the initial copy blocks the controller.
func BenchmarkScrapeOfAThousandLocks(b *testing.B) {
	m := busyCollector(1000)
	registry := prometheus.NewRegistry()
	registry.MustRegister(m)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := registry.Gather(); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkRowsOfAThousandLocks(b *testing.B) {
	m := busyCollector(1000)
	b.ReportAllocs()
	for b.Loop() {
		m.rows()
	}
}

func leads(yes bool) func() bool { return func() bool { return yes } }

// busyCollector returns a leader's collector with n locks, each held, in cooldown and with a waiter.
func busyCollector(locks int) *Collector {
	m := New(clock.RealClock{}, leads(true))
	m.SetMissingPolicies(0)
	m.Hubs = func() map[string]bool { return map[string]bool{"main": true} }
	m.SetMissingLock(types.NamespacedName{Namespace: "billing", Name: "ledgr"}, 1)
	m.SetProblem(types.NamespacedName{Namespace: "billing", Name: "ledger"}, UnknownHub, true)
	m.Keys = func() (int, int) { return 1, 2 }
	now := metav1.NewMicroTime(time.Now())
	for i := range locks {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "busy", Name: fmt.Sprintf("lock-%d", i), UID: types.UID(fmt.Sprintf("lock-%d", i))}}
		l.Annotations = map[string]string{v1alpha1.AlertAfterAnnotation: "1h"}
		claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{UID: types.UID(fmt.Sprintf("claim-%d", i))}}
		m.objectAdded(claim, false)
		for token := range int64(2) {
			l.Status.Holders = []v1alpha1.Hold{{
				Owner: "somebody", Mode: v1alpha1.Exclusive, Permits: 1, FencingToken: token + 1, AcquireTime: now, RenewTime: now,
				Ref: &v1alpha1.ObjectRef{UID: claim.UID},
			}}
			l.Status.ClosedSeconds = 60
			m.observeLock(l, false)
		}
		m.RecordDecision(Decision{Lock: l, WaitingFor: "holder", Effects: protocol.Effects{Waiting: []protocol.Request{{Since: now.Time}}}})
	}
	return m
}

func gather(t *testing.T, c prometheus.Collector) []*dto.MetricFamily {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	fixture.Must(t, registry.Register(c))
	families, err := registry.Gather()
	fixture.Must(t, err)
	return families
}
