package evidence

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// habits are what can happen in a random life.
type habits struct {
	lateOnce  bool // the CronJob gets its run-once name after some weeks
	resizes   bool // spec.remember is raised and lowered
	forces    bool // a user forces the rerun of an undone day of any age
	forgets   bool // a user removes a record
	moves     bool // the schedule moves by an hour
	noHistory bool
	roomy     bool // spec.remember begins at 100, and not at any of 1, 3, 10 and 100
	neighbor  bool // another CronJob shares the lock's records
	upgrades  bool // the controller changes between this version and one that drops the recorded periods
	restores  bool // the lock is restored from an export of any age
	hub       bool // the lock joins a hub, where another cluster does some days, and leaves it with an import
}

// tally counts what the judgments of some lives have found.
type tally struct {
	repeated      []string // the judgments that would have repeated work
	undone, found int      // the undone days of the last week, and those of them that were Missing
	reached       map[string]int
}

// randomLife is a life with the truth about its days.
type randomLife struct {
	*life
	habits
	random   *rand.Rand
	tally    *tally
	onceFrom int
	// daysDone is by the day of the year, whatever the hour was, and timesDone is by the Unix time.
	daysDone  map[int]bool
	timesDone map[int64]bool
	exported  *v1alpha1.DistLock
	atHub     *life
}

func (l *randomLife) oneIn(n int) bool { return l.random.IntN(n) == 0 }

func (l *randomLife) anyLimit() int32 { return []int32{1, 3, 10, 100}[l.random.IntN(4)] }

func (l *randomLife) noteEnd(at time.Time, succeeded bool) {
	if !succeeded {
		return
	}
	l.daysDone[at.In(l.zone).YearDay()] = true
	l.timesDone[at.Unix()] = true
	if l.atHub != nil {
		l.atHub.record(workAt(at))
	}
}

func (l *randomLife) rerunAndNote(at time.Time, succeeds bool) {
	l.rerun(at, succeeds)
	l.noteEnd(at, succeeds)
}

func (l *randomLife) liveDay(day int) {
	if day == l.onceFrom {
		l.CronJob.Annotations[v1alpha1.OnceAnnotation] = "billing"
	}
	switch succeeds := !l.oneIn(5); {
	case !l.oneIn(8):
		l.run(day, succeeds)
		l.noteEnd(l.due(day), succeeds)
	case l.atHub != nil:
		l.noteEnd(l.due(day), succeeds) // in another cluster
	}
	l.Now = birth.AddDate(0, 0, day).Add(20 * time.Hour)
	l.changeLock(day)
	if l.moves && l.oneIn(30) {
		l.setSchedule(min(max(l.hour+[]int{-1, 1}[l.random.IntN(2)], 3), 9), l.zone.String())
	}
	l.expireHistory(7 * 24 * time.Hour)
	if l.noHistory {
		l.expireHistory(0)
	}
	if old := l.due(l.random.IntN(day + 1)); l.forces && l.oneIn(6) && !l.daysDone[old.YearDay()] {
		l.rerunAndNote(old, !l.oneIn(5))
	}
	l.judgeFailedJob()
	if l.oneIn(5) {
		l.makeUp(day, max(0, day-[]int{3, 7, 30}[l.random.IntN(3)]))
	}
}

func (l *randomLife) changeLock(day int) {
	for i := 0; l.neighbor && i < 2; i++ {
		l.record(fmt.Sprint("other@", l.Now.Unix()-int64(i)))
	}
	if l.resizes && l.atHub == nil && l.oneIn(20) {
		l.setSpec(v1alpha1.DistLockSpec{Remember: l.anyLimit()})
	}
	if l.forgets && l.oneIn(6) {
		l.write(l.state().Forget(workAt(l.due(l.random.IntN(day + 1)))))
	}
	if l.upgrades && l.oneIn(10) {
		l.hasOldController = !l.hasOldController
	}
	if l.restores && l.oneIn(10) {
		l.exported = l.Lock.DeepCopy()
	}
	if l.exported != nil && l.atHub == nil && l.oneIn(15) {
		l.restore()
	}
	if l.hub && l.oneIn(15) {
		l.joinOrLeaveHub()
	}
}

// restore recreates the lock from its export, or sets it back to that export as the restore of an etcd backup does.
func (l *randomLife) restore() {
	l.Now = l.Now.Add(time.Minute)
	if l.oneIn(2) {
		l.createLock(v1alpha1.DistLockSpec{Remember: l.anyLimit()})
	} else if l.exported.Spec.Hub == nil {
		l.Lock = l.exported.DeepCopy()
		l.loseTraces()
	}
	l.importLock(l.exported)
}

func (l *randomLife) joinOrLeaveHub() {
	l.Now = l.Now.Add(time.Minute)
	if l.atHub == nil {
		l.atHub = newLife(l.anyLimit())
		l.setSpec(v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "hub"}})
		return
	}
	l.setSpec(v1alpha1.DistLockSpec{Remember: l.anyLimit()})
	l.importLock(l.atHub.Lock)
	l.atHub = nil
}

// judgeFailedJob judges the time of the failed Job, as rerun job/NAME does, and sometimes reruns it.
func (l *randomLife) judgeFailedJob() {
	i := slices.IndexFunc(l.Jobs, func(j *batchv1.Job) bool { return workload.HasCondition(j, batchv1.JobFailed) })
	if i < 0 {
		return
	}
	at := request.WorkTime(l.Jobs[i])
	found := Collect(l.Sources).Judge(at, l.schedule)
	l.check(found, at, l.timesDone[at.Unix()])
	if found.State == Missing && l.oneIn(10) {
		l.rerunAndNote(at, true)
	}
}

// makeUp judges the days from first, and reruns the missing ones, as rerun --since does.
func (l *randomLife) makeUp(today, first int) {
	runs := Collect(l.Sources)
	if off := runs.LastOff(l.schedule, l.due(first), l.Now); !off.IsZero() {
		l.tally.reached["another schedule"]++
		for first <= today && !l.due(first).After(off) {
			first++
		}
	}
	for day := first; day <= today; day++ {
		at := l.due(day)
		found := runs.Judge(at, l.schedule)
		isDone := l.daysDone[at.YearDay()]
		l.check(found, at, isDone)
		if !isDone && today-day < 7 && day >= l.onceFrom {
			l.tally.undone++
			if found.State == Missing {
				l.tally.found++
			}
		}
		if found.State == Missing {
			l.rerunAndNote(at, !l.oneIn(5))
		}
	}
}

func (l *randomLife) check(found Finding, at time.Time, isDone bool) {
	if found.State == Missing && isDone {
		l.tally.repeated = append(l.tally.repeated, fmt.Sprintf("%s on %s (%s), with %+v", at, l.Now, found.Why, l.Lock.Status))
	}
	if isDone && found.State == Unknown {
		l.tally.reached["done, but Unknown"]++
	}
	if found.State == Done && found.Record == "" {
		l.tally.reached["Done without a record"]++
	}
}

func liveRandomly(seed uint64, h habits, into *tally) {
	l := &randomLife{habits: h, random: rand.New(rand.NewPCG(seed, 1)), tally: into, daysDone: map[int]bool{}, timesDone: map[int64]bool{}}
	l.life = newLife(l.anyLimit())
	if h.roomy {
		l.Lock.Spec.Remember = 100
	}
	l.setSchedule(5, []string{"Etc/UTC", "Europe/Berlin"}[seed%2])
	l.hasOldController = h.upgrades
	if h.lateOnce {
		l.onceFrom = l.random.IntN(30)
		delete(l.CronJob.Annotations, v1alpha1.OnceAnnotation)
	}
	for day := range 60 {
		l.liveDay(day)
	}
}

// In random lives of 60 days, no day that has succeeded is ever Missing, and a share of the last week's undone days is. Half of the
// lives include a change to daylight saving time. No life both removes a record and drops the field that says so.
func TestJudge_RandomLives(t *testing.T) {
	t.Parallel()
	all := habits{lateOnce: true, resizes: true, forces: true, moves: true, neighbor: true, restores: true, hub: true}
	with := func(change func(*habits)) habits {
		changed := all
		change(&changed)
		return changed
	}
	for name, c := range map[string]struct {
		habits       habits
		percentFound int
	}{
		"recommended":        {percentFound: 97, habits: habits{roomy: true}},
		"plain":              {percentFound: 70, habits: habits{}},
		"no history":         {percentFound: 70, habits: habits{noHistory: true}},
		"raised remember":    {percentFound: 25, habits: habits{resizes: true, forces: true, neighbor: true}},
		"forced before once": {percentFound: 70, habits: habits{lateOnce: true, forces: true}},
		"moved schedule":     {percentFound: 67, habits: habits{moves: true, forces: true}},
		"forgotten":          {percentFound: 68, habits: habits{forgets: true, noHistory: true}},
		"older controller":   {percentFound: 62, habits: habits{upgrades: true, resizes: true, lateOnce: true, forces: true}},
		"restored":           {percentFound: 55, habits: habits{restores: true}},
		"hub":                {percentFound: 31, habits: habits{hub: true}},
		"all, with upgrades": {percentFound: 10, habits: with(func(h *habits) { h.upgrades = true })},
		"all, with forget":   {percentFound: 9, habits: with(func(h *habits) { h.forgets, h.noHistory = true, true })},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sum := &tally{reached: map[string]int{}}
			for seed := range uint64(300) {
				liveRandomly(seed, c.habits, sum)
				if len(sum.repeated) > 0 {
					t.Fatalf("seed %d would repeat the work of %s", seed, sum.repeated[0])
				}
			}
			percent := 100 * sum.found / sum.undone
			t.Logf("found %d of %d undone days (%d %%); reached %v", sum.found, sum.undone, percent, sum.reached)
			if percent < c.percentFound {
				t.Errorf("found %d %% of the undone days, want at least %d %%", percent, c.percentFound)
			}
			hasLostRecords := sum.reached["done, but Unknown"] > 0 && sum.reached["Done without a record"] > 0
			hasMoved := sum.reached["another schedule"] > 0
			if hasLostRecords == c.habits.roomy || hasMoved != c.habits.moves {
				t.Errorf("the lives have reached only %v", sum.reached)
			}
		})
	}
}
