package evidence

import (
	"fmt"
	"slices"
	"time"

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// birth is four weeks before daylight saving time begins in Berlin.
var birth = time.Date(2027, time.March, 1, 0, 0, 0, 0, time.UTC)

// life is a daily run-once CronJob with its lock. It keeps Jobs by Kubernetes' default limits, and a history of seven days. The
// records come from package protocol, as the controller writes them.
type life struct {
	Sources
	hour     int
	zone     *time.Location
	schedule cron.Schedule
	// hasOldController means that each write of the lock drops its recorded periods.
	hasOldController bool
}

func newLife(remember int32) *life {
	annotations := map[string]string{v1alpha1.LockAnnotation: "ledger", v1alpha1.OnceAnnotation: "billing"}
	l := &life{Sources: Sources{
		CronJob: &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Name: "billing", UID: "billing", Annotations: annotations}},
		Now:     birth,
	}}
	l.createLock(v1alpha1.DistLockSpec{Remember: remember})
	l.setSchedule(3, "Etc/UTC")
	return l
}

func (l *life) createLock(spec v1alpha1.DistLockSpec) {
	l.Lock = &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(l.Now), Generation: 1, ResourceVersion: "7"}, Spec: spec}
	l.History = &v1alpha1.LockHistory{}
}

func (l *life) setSchedule(hour int, zone string) {
	l.hour = hour
	l.zone, _ = time.LoadLocation(zone)
	l.CronJob.Spec.Schedule = fmt.Sprintf("0 %d * * *", hour)
	l.CronJob.Spec.TimeZone = &zone
	l.schedule = diagnosis.ScheduleOf(l.CronJob)
}

func (l *life) setSpec(spec v1alpha1.DistLockSpec) {
	l.Lock.Spec = spec
	l.Lock.Generation++
	l.Lock.ManagedFields = []metav1.ManagedFieldsEntry{{Time: new(metav1.NewTime(l.Now)), FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:remember":{}}}`)}}
	l.write(l.state().EndInterruptedPeriods())
}

// due returns the time of a day on today's schedule. The first day is 0.
func (l *life) due(day int) time.Time {
	return time.Date(birth.Year(), birth.Month(), birth.Day()+day, l.hour, 0, 0, 0, l.zone)
}

func (l *life) state() protocol.State {
	return protocol.State{Spec: l.Lock.Spec, Status: l.Lock.Status}
}

func (l *life) write(next protocol.State) {
	l.Lock.Status = next.Status
	if l.hasOldController {
		l.Lock.Status.RecordedPeriods = nil
	}
}

func (l *life) record(work string) {
	next := l.state().Remember(work)
	l.write(next.BeginPeriods(next.PeriodsToBegin(l.state()), l.Now))
}

func workAt(at time.Time) string { return fmt.Sprint("billing@", at.Unix()) }

// run lets the scheduled run of a day end ten minutes after its time.
func (l *life) run(day int, succeeds bool) {
	l.Now = l.due(day).Add(10 * time.Minute)
	l.CronJob.Status.LastScheduleTime = new(metav1.NewTime(l.due(day)))
	job := workload.NewRerun(l.CronJob, l.due(day))
	delete(job.Annotations, "cronjob.kubernetes.io/instantiate")
	l.finish(job, l.due(day), succeeds)
	l.History.Runs = diagnosis.AddRuns(l.History.Runs, diagnosis.PastRunOf(job, ""))
}

// rerun lets a rerun end a minute from now.
func (l *life) rerun(at time.Time, succeeds bool) {
	const maxReruns = 32
	l.Now = l.Now.Add(time.Minute)
	job := workload.NewRerun(l.CronJob, at)
	l.finish(job, at, succeeds)
	past, _ := diagnosis.PastRerunOf(job, "")
	l.History.Reruns = append(l.History.Reruns[max(len(l.History.Reruns)+1-maxReruns, 0):], past)
}

func (l *life) finish(job *batchv1.Job, at time.Time, succeeds bool) {
	end := batchv1.JobFailed
	if succeeds {
		end = batchv1.JobComplete
		l.CronJob.Status.LastSuccessfulTime = new(metav1.NewTime(l.Now))
	}
	if succeeds && OnceNameOf(l.CronJob) != "" {
		l.record(workAt(at))
	}
	job.Status.Conditions = []batchv1.JobCondition{{Type: end, Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(l.Now)}}
	left := map[batchv1.JobConditionType]int{batchv1.JobComplete: 3, batchv1.JobFailed: 1}
	l.Jobs = slices.DeleteFunc(slices.Insert(l.Jobs, 0, job), func(j *batchv1.Job) bool {
		left[j.Status.Conditions[0].Type]--
		return left[j.Status.Conditions[0].Type] < 0
	})
}

// expireHistory removes the entries that are older than an age.
func (l *life) expireHistory(age time.Duration) {
	l.History.Runs = slices.DeleteFunc(l.History.Runs, func(r v1alpha1.PastRuns) bool { return l.Now.Sub(r.Last.Time) >= age })
	l.History.Reruns = slices.DeleteFunc(l.History.Reruns, func(r v1alpha1.PastRerun) bool { return l.Now.Sub(r.Ended.Time) >= age })
}

// loseTraces leaves only the lock's records and the failed Jobs.
func (l *life) loseTraces() {
	l.expireHistory(0)
	l.Jobs = slices.DeleteFunc(l.Jobs, func(j *batchv1.Job) bool { return workload.HasCondition(j, batchv1.JobComplete) })
}

// importLock applies an export to the lock, as kubectl distlock import does.
func (l *life) importLock(exported *v1alpha1.DistLock) {
	next, _ := l.state().Raise(protocol.TimeToken(l.Now, 0)).MergeRecords(exported)
	l.write(next)
}

func (l *life) judge(day int) Finding { return Collect(l.Sources).Judge(l.due(day), l.schedule) }

// live has a letter for each day from the first: s for a run that succeeds, f for one that fails, and - for none.
func (l *life) live(days string) *life {
	for day, letter := range days {
		if letter != '-' {
			l.run(day, letter == 's')
		}
	}
	l.Now = l.due(len(days) - 1).Add(time.Hour)
	return l
}
