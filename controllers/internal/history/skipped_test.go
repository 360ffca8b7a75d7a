package history

import (
	"slices"
	"testing"
	"time"

	"golang.org/x/time/rate"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// skippedAt returns a batch in which the CronJob backup was skipped at each of the given hours.
func skippedAt(hours ...int) *batch {
	b := &batch{}
	for _, hour := range hours {
		at := metav1.NewTime(start.Add(time.Duration(hour) * time.Hour))
		b.skipped = append(b.skipped, v1alpha1.SkippedRuns{CronJob: "backup", Runs: 1, First: at, Last: at})
	}
	return b
}

func alertingAfter(threshold string) *v1alpha1.DistLock {
	return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{v1alpha1.AlertAfterAnnotation: threshold}}}
}

// Skipped runs have the threshold of a long wait, however many they are.
func TestSkippedRuns_Threshold(t *testing.T) {
	for _, c := range []struct {
		alertAfter string
		span       time.Duration
		want       bool
	}{
		{"", 30 * time.Minute, false},
		{"", 6*time.Hour - time.Minute, false},
		{"", 6 * time.Hour, true},
		{"soon", time.Hour, false},
		{"20m", 30 * time.Minute, true},
		{"2d", 24 * time.Hour, false},
		{"never", 1000 * time.Hour, false},
	} {
		h := &v1alpha1.LockHistory{Skipped: []v1alpha1.SkippedRuns{{Runs: 7, First: metav1.NewTime(start), Last: metav1.NewTime(start.Add(c.span))}}}
		if got := !skipsAreProblemUntil(alertingAfter(c.alertAfter), h).IsZero(); got != c.want {
			t.Errorf("skipped for %s with alert-after %q: problem is %t", c.span, c.alertAfter, got)
		}
	}
}

// A key has the threshold of its parent unless it has its own, both when skipped runs are stored and when a new leader reads them.
func TestSkippedRuns_ThresholdOfKey(t *testing.T) {
	scheme := runtime.NewScheme()
	fixture.Must(t, v1alpha1.AddToScheme(scheme))
	for name, c := range map[string]struct {
		ofParent, ofKey string
		hours           int // between the first and the last skipped run
		want            bool
	}{
		"shorter than the default": {ofParent: "1h", hours: 2, want: true},
		"longer than the default":  {ofParent: "never", hours: 12, want: false},
		"the key has its own":      {ofParent: "never", ofKey: "1h", hours: 2, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			parent := alertingAfter(c.ofParent)
			parent.Name = "orders"
			parent.ResourceVersion = "1"
			parent.Spec.PerKey = true
			lock := protocol.LockForKey(parent, "orders.1")
			lock.Annotations = alertingAfter(c.ofKey).Annotations
			key := client.ObjectKeyFromObject(lock)
			api := fake.NewClientBuilder().WithScheme(scheme).WithObjects(parent, lock).Build()
			var problems []bool
			r := New(api, api, clock.RealClock{}, func() bool { return true })
			defer r.queue.ShutDown()
			r.OnSkips = func(_ types.NamespacedName, until time.Time) { problems = append(problems, !until.IsZero()) }

			fixture.Must(t, r.store(t.Context(), key, skippedAt(0, c.hours/2, c.hours)))
			fixture.Must(t, r.restoreSkips(t.Context(), key, rate.NewLimiter(rate.Inf, 1)))
			if !slices.Equal(problems, []bool{c.want, c.want}) {
				t.Errorf("when stored and when read, the runs are a problem: %v, want %t", problems, c.want)
			}
		})
	}
}

func TestSkippedRuns_ReportedUntilNextRun(t *testing.T) {
	h, now := &v1alpha1.LockHistory{}, start.Add(9*time.Hour)
	skippedAt(0, 1).addSkippedTo(h, now)
	if skippedAt(1).addSkippedTo(h, now) || !skipsAreProblemUntil(alertingAfter("2h"), h).IsZero() {
		t.Fatalf("two runs, one of them written twice: %+v", h.Skipped)
	}
	skippedAt(2).addSkippedTo(h, now)
	if until := skipsAreProblemUntil(alertingAfter("2h"), h); until.Sub(start) != 4*time.Hour+5*time.Minute {
		t.Fatalf("three runs are a problem until %v", until)
	}
	b := skippedAt(4)
	b.entries = []entry{{PastTurn: v1alpha1.PastTurn{Holder: "Job/backup-29", HeldSince: metav1.NewTime(start.Add(3 * time.Hour))}}}
	b.addSkippedTo(h, now)
	if len(h.Skipped) != 2 || !h.Skipped[0].Ended || h.Skipped[1].Ended || !skipsAreProblemUntil(alertingAfter("2h"), h).IsZero() {
		t.Errorf("after a run between two skipped ones: %+v", h.Skipped)
	}
}

// Runs that are skipped because the same CronJob's previous run is still active are not a problem.
func TestSkippedRuns_IgnoredIfPreviousRunIsActive(t *testing.T) {
	h, b := &v1alpha1.LockHistory{}, skippedAt(0, 1, 2, 3)
	for i := range b.skipped {
		b.skipped[i].BehindOwnRun = true
	}
	b.addSkippedTo(h, start)
	if len(h.Skipped) != 1 || h.Skipped[0].Runs != 4 || !skipsAreProblemUntil(alertingAfter("2h"), h).IsZero() {
		t.Errorf("got %+v", h.Skipped)
	}
}
