package history

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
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
