package evidence

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// states returns the initial of the state of each of the first days.
func (l *life) states(days int) string {
	var initials strings.Builder
	for day := range days {
		initials.WriteByte(l.judge(day).State[0])
	}
	return initials.String()
}

// Each case has the states of its days: Done, In progress, Missing or Unknown.
func TestJudge_States(t *testing.T) {
	withoutOnce := func(l *life) { delete(l.CronJob.Annotations, v1alpha1.OnceAnnotation) }
	withOldController := func(l *life) { l.hasOldController = true }
	forget := func(l *life, day int) { l.write(l.state().Forget(workAt(l.due(day)))) }
	for name, c := range map[string]struct {
		remember      int32
		before, after func(*life)
		days, want    string
	}{
		"an outage":                    {remember: 100, days: "sf--s", want: "DMMMD"},
		"long after an outage":         {remember: 100, days: "s---s", after: (*life).loseTraces, want: "DMMMD"},
		"before the first success":     {remember: 100, days: "-fs-", want: "UMDM"},
		"dropped, with a history":      {remember: 2, days: "s-s-s", want: "DUDMD"},
		"dropped, without a trace":     {remember: 2, days: "s-s-s", after: (*life).loseTraces, want: "UUDMD"},
		"without once":                 {remember: 100, before: withoutOnce, days: "sf-", want: "DUU"},
		"an unreadable lock":           {remember: 100, days: "sf-", after: func(l *life) { l.Lock = nil }, want: "DUU"},
		"an older controller":          {remember: 100, before: withOldController, days: "sf-s", want: "DMMD"},
		"an older one, and no trace":   {remember: 100, before: withOldController, days: "s-fs", after: (*life).loseTraces, want: "DUMD"},
		"an older one, and full":       {remember: 2, before: withOldController, days: "ssfs", want: "DDMD"},
		"failed before the full lock":  {remember: 2, days: "fss", want: "UDD"},
		"the only record is forgotten": {remember: 100, days: "s", after: func(l *life) { forget(l, 0) }, want: "U"},
		"forgotten, without a trace": {remember: 100, days: "s-ss", want: "DMUD", after: func(l *life) {
			forget(l, 2)
			l.loseTraces()
		}},
		"removed by an older plugin": {remember: 100, before: withOldController, days: "sss", after: func(l *life) { forget(l, 1) }, want: "DUD"},
		"remember is raised after a rerun's record was dropped": {remember: 1, days: "fs", want: "UD", after: func(l *life) {
			l.rerun(l.due(0), true)
			l.record("other@1")
			l.setSpec(v1alpha1.DistLockSpec{Remember: 100})
			l.record(workAt(l.due(1)))
			l.loseTraces()
		}},
		"the first record is from before once": {remember: 100, before: withoutOnce, days: "-ss", want: "DUU", after: func(l *life) {
			l.CronJob.Annotations[v1alpha1.OnceAnnotation] = "billing"
			l.rerun(l.due(0), true)
			l.loseTraces()
		}},
		"a member of a hub": {remember: 100, days: "sf-s", want: "DUUD", after: func(l *life) {
			l.setSpec(v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "hub"}})
		}},
		"imported": {remember: 100, days: "sf-s", want: "DUUDDM", after: func(l *life) {
			l.importLock(l.Lock.DeepCopy())
			l.run(4, true)
		}},
		"an unfinished rerun": {remember: 100, days: "sf", want: "DI", after: func(l *life) {
			l.Jobs = append(l.Jobs, workload.NewRerun(l.CronJob, l.due(1)))
		}},
		"a success whose hold has not ended": {remember: 100, before: withOldController, days: "ss", want: "DI", after: func(l *life) {
			forget(l, 1)
			l.Lock.Status.Holders = []v1alpha1.Hold{{Owner: protocol.JobOwner(l.Jobs[0].Name, l.Jobs[0].UID)}}
		}},
		"an end that was not observed": {remember: 100, days: "s-", want: "DU", after: func(l *life) {
			at := metav1.NewTime(l.due(1))
			l.History.Runs = append(l.History.Runs, v1alpha1.PastRuns{CronJob: "billing", Outcome: v1alpha1.OutcomeUnknown, Runs: 1, First: at, Last: at})
		}},
		"deleted while it was waiting": {remember: 100, days: "s-", want: "DM", after: func(l *life) {
			at := metav1.NewTime(l.due(1))
			l.History.Runs = append(l.History.Runs, v1alpha1.PastRuns{
				CronJob: "billing", Outcome: v1alpha1.OutcomeUnknown, Reason: v1alpha1.RunDeletedUnstarted, Runs: 1, First: at, Last: at,
			})
		}},
		"a shared name": {remember: 100, days: "sf", want: "DU", after: func(l *life) {
			l.record(workAt(l.due(1)))
			l.Jobs[0].Status.Conditions[0].Reason = v1alpha1.ReasonOnceNameShared
		}},
		"a moved schedule": {remember: 100, days: "sss", after: func(l *life) { l.setSchedule(4, "Etc/UTC") }, want: "UUUU"},
	} {
		l := newLife(c.remember)
		if c.before != nil {
			c.before(l)
		}
		l.live(c.days)
		if c.after != nil {
			c.after(l)
		}
		if got := l.states(len(c.want)); got != c.want {
			t.Errorf("%s: the states are %s, want %s", name, got, c.want)
		}
	}
}

// Across a change of the clock, a period has the times at which Kubernetes starts a run: none in the hour that is left out, and two
// in the hour that is repeated. Only those without a record are Missing.
func TestJudge_DaylightSavingTime(t *testing.T) {
	for name, c := range map[string]struct {
		firstDay int
		want     string
	}{
		"begins": {firstDay: 26, want: "03-27 01:00 Done, 03-29 00:00 Missing, "},
		"ends":   {firstDay: 243, want: "10-30 00:00 Done, 10-31 00:00 Missing, 10-31 01:00 Missing, 11-01 01:00 Missing, "},
	} {
		l := newLife(100)
		l.setSchedule(2, "Europe/Berlin")
		l.run(c.firstDay, true)
		runs, got := Collect(l.Sources), ""
		for at := range TimesOn(l.schedule, l.due(c.firstDay), l.due(c.firstDay+2)) {
			got += at.UTC().Format("01-02 15:04 ") + string(runs.Judge(at, l.schedule).State) + ", "
		}
		if got != c.want {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

// A zone without daylight saving time fits the last run in winter. It still repeats no day of the summer before.
func TestJudge_ZoneWithoutDaylightSavingTime(t *testing.T) {
	l := newLife(100)
	l.setSchedule(3, "Europe/London")
	for day := 240; day < 248; day++ { // the clock changes on day 244
		l.run(day, true)
	}
	l.setSchedule(3, "Etc/UTC")
	for day := 240; day < 244; day++ {
		if found := l.judge(day); found.State != Unknown {
			t.Errorf("day %d: %+v", day, found)
		}
	}
	if off := Collect(l.Sources).LastOff(l.schedule, l.due(240), l.Now); !off.Equal(l.due(243).Add(-time.Hour)) {
		t.Errorf("the last run of another schedule is at %s", off)
	}
}

// A period leaves the latest due time to Kubernetes, until that has started it or its deadline has passed.
func TestJudgeInPeriod_TimeThatKubernetesCanStart(t *testing.T) {
	for name, c := range map[string]struct {
		days   string
		day    int
		change func(*batchv1.CronJobSpec)
		want   State
	}{
		"the latest":          {days: "s--", day: 2, want: InProgress},
		"an earlier one":      {days: "s--", day: 1, want: Missing},
		"started":             {days: "s-f", day: 2, want: Missing},
		"suspended":           {days: "s--", day: 2, change: func(s *batchv1.CronJobSpec) { s.Suspend = new(true) }, want: InProgress},
		"within its deadline": {days: "s--", day: 2, change: func(s *batchv1.CronJobSpec) { s.StartingDeadlineSeconds = new(int64(3600)) }, want: InProgress},
		"after its deadline":  {days: "s--", day: 2, change: func(s *batchv1.CronJobSpec) { s.StartingDeadlineSeconds = new(int64(3599)) }, want: Missing},
	} {
		l := newLife(100).live(c.days)
		if c.change != nil {
			c.change(&l.CronJob.Spec)
		}
		if got := Collect(l.Sources).JudgeInPeriod(l.due(c.day), l.schedule); got.State != c.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
