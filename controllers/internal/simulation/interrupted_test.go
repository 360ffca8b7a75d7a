package simulation

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/workload"
)

// allowedResults returns what the manual allows to become of the Job.
func (c interruption) allowedResults() []jobResult {
	completes := jobResult{end: succeeded, recorded: c.once}
	restarts := jobResult{end: succeeded, recorded: c.once, restarted: true}
	failsAsRevoked := jobResult{end: v1alpha1.ReasonRevoked}
	reason := c.reasonToFail()
	hasSuccess := c.moment == afterSuccess || c.moment == firstIsLate
	switch {
	case c.moment == lastIsStopping:
		return []jobResult{completes}
	case reason != "":
		return []jobResult{{end: reason, recorded: c.countsAllWorkAfterFailure()}}
	case c.moment == lastIsLate:
		return []jobResult{completes}
	case c.shape.workQueue && hasSuccess:
		return []jobResult{failsAsRevoked}
	case c.shape.failsOnExitCode: // the rule sees the terminated pods, unless they are gone by then
		return []jobResult{restarts, {end: batchv1.JobReasonPodFailurePolicy}, {end: batchv1.JobReasonPodFailurePolicy, restarted: true}}
	}
	return []jobResult{restarts}
}

// allowedRealResults also allows a late success not to count. After its stall, the real Job controller can see the suspension before
// that success. It then deletes the pod like any that it interrupts.
func (c interruption) allowedRealResults() []jobResult {
	if !c.moment.isLate() {
		return c.allowedResults()
	}
	uncounted := c
	uncounted.moment = beforeSuccess
	if c.earlierSuccesses() > 0 {
		uncounted.moment = afterSuccess
	}
	return slices.Concat(c.allowedResults(), uncounted.allowedResults())
}

// reasonToFail returns the reason with which the controller itself fails the unfinished Job, or "".
func (c interruption) reasonToFail() string {
	switch c.stop {
	case byFailing:
		return v1alpha1.ReasonRevoked
	case byMaxHold, byMaxHoldFail:
		return v1alpha1.ReasonMaxHoldExceeded
	case bySuccessor:
		return v1alpha1.ReasonSupersededWhileRunning
	case byRevocation, byLostHold, byLostLock:
		if !c.shape.hasRetries() {
			return v1alpha1.ReasonRevoked
		}
	case byMaxHoldRequeue, byHoldingBack:
	}
	return ""
}

// countsAllWorkAfterFailure reports whether a run-once Job reaches its completions after it was failed. That work is recorded.
func (c interruption) countsAllWorkAfterFailure() bool {
	reachesCompletions := !c.shape.workQueue && c.shape.needs == int(max(c.shape.completions, 1))
	return c.once && c.moment == lastIsLate && reachesCompletions
}

// check plays the interruption, and compares the Job's result and the history with the manual.
func (c interruption) check(w *world) {
	w.startControllers()
	histories := &sharedStore{objects: store{}}
	defer w.local.recordHistory(histories)()
	result := c.playIn(w)
	if allowed := c.allowedResults(); !slices.Contains(allowed, result) {
		w.failf("the result is %+v, want one of %+v", result, allowed)
	}
	w.runFor(2 * time.Minute)
	if c.stop != byLostLock && c.stop != byLostHold { // the history has no outcome for a hold that it did not see end
		w.checkLastOutcome(histories, w.requests[0])
	}
}

// checkLastOutcome reports a history that does not end with the outcome of a Job.
func (w *world) checkLastOutcome(histories *sharedStore, r *request) {
	h := &v1alpha1.LockHistory{}
	_ = (&sharedClient{sharedStore: histories}).Get(w.ctx, lockKey("a"), h) // a missing history has no outcome
	var last v1alpha1.Outcome
	for _, turn := range h.Turns {
		if turn.Holder == "Job/"+r.name {
			last = cmp.Or(turn.Outcome, last)
		}
	}
	want := v1alpha1.OutcomeFailed
	if r.outcome == succeeded {
		want = v1alpha1.OutcomeSucceeded
	}
	if last != want {
		w.failf("history: the last outcome of %s is %q, want %s", r.name, last, want)
	}
}

// checkInterruptions plays each shape with each stop, at the moments that moments returns.
func checkInterruptions(t *testing.T, moments func(random *rand.Rand, all []stopMoment) []stopMoment) {
	t.Helper()
	random, seed := rand.New(rand.NewPCG(*firstSeed, 0)), *firstSeed
	for _, shape := range interruptedShapes {
		for _, stop := range jobStops {
			for _, moment := range moments(random, momentsOf(shape)) {
				c := interruption{shape: shape, stop: stop, moment: moment}
				c.once = c.allowsOnce() && random.IntN(2) == 0
				seed++
				if w := runWorld(t, seed, c.check); w.failure != "" {
					t.Errorf("%s, seed %d: %s\n%s", c, seed, w.failure, w.endOfTrace())
				}
			}
		}
	}
}

// A Job that DistLock interrupts either finishes all its work or fails, and the history says which. Each shape meets each
// way of stopping a Job. The script fails unless it has reached its moment.
func TestInterruptedJob_EachShapeAndStop(t *testing.T) {
	t.Parallel()
	checkInterruptions(t, func(random *rand.Rand, all []stopMoment) []stopMoment {
		return []stopMoment{all[random.IntN(len(all))]}
	})
}

// The same holds at every moment.
func TestInterruptedJob_EachMoment_Weekly(t *testing.T) {
	t.Parallel()
	checkInterruptions(t, func(_ *rand.Rand, all []stopMoment) []stopMoment { return all })
}

func shapeNamed(name string) interruptedShape {
	return interruptedShapes[slices.IndexFunc(interruptedShapes, func(s interruptedShape) bool { return s.name == name })]
}

// interruptionRegressions have the cases that have lost or repeated work, and their neighbors that must complete.
var interruptionRegressions = []interruption{
	{shape: shapeNamed("queue"), stop: byRevocation, moment: afterSuccess, once: true},
	{shape: shapeNamed("queue"), stop: byRevocation, moment: beforeSuccess, once: true},
	{shape: shapeNamed("queue"), stop: byHoldingBack, moment: firstIsLate, once: true},
	{shape: shapeNamed("queue"), stop: byMaxHoldRequeue, moment: lastIsLate, once: true},
	{shape: shapeNamed("queue"), stop: byLostLock, moment: afterSuccess},
	{shape: shapeNamed("no retries"), stop: byLostHold, moment: beforeSuccess},
	{shape: shapeNamed("no retries per index"), stop: byLostLock, moment: beforeSuccess},
	{shape: shapeNamed("one pod"), stop: byLostLock, moment: beforeSuccess},
	{shape: shapeNamed("succeededIndexes"), stop: byRevocation, moment: lastIsStopping, once: true},
	{shape: shapeNamed("several success rules"), stop: byFailing, moment: lastIsStopping},
}

// The regressions end right under several schedules.
func TestInterruptedJob_Regressions(t *testing.T) {
	t.Parallel()
	for _, c := range interruptionRegressions {
		t.Run(c.String(), func(t *testing.T) { scenario(t, c.check) })
	}
}

// They also end right with a real API server, gate and Job controller, and two replicas.
func TestInterruptedJob_Conformance_Slow(t *testing.T) {
	compareWithRealCluster(t, interruptionRegressions)
}

// A sample of all cases ends on a real cluster as it does in the simulator. It has each shape twice, and -first-seed selects it.
func TestInterruptedJob_SampleOnRealCluster_Weekly(t *testing.T) {
	random := rand.New(rand.NewPCG(*firstSeed, 1))
	stops := random.Perm(len(jobStops))
	var sample []interruption
	for i, shape := range slices.Repeat(interruptedShapes, 2) {
		moments := momentsOf(shape)
		c := interruption{shape: shape, stop: jobStops[stops[i%len(stops)]], moment: moments[random.IntN(len(moments))]}
		c.once = c.allowsOnce() && random.IntN(2) == 0
		sample = append(sample, c)
	}
	compareWithRealCluster(t, sample)
}

// compareWithRealCluster plays each case in the simulator and on a real cluster. Both must have an allowed result.
func compareWithRealCluster(t *testing.T, cases []interruption) {
	t.Helper()
	cluster := newRealStages(t)
	var plays sync.WaitGroup
	for _, c := range cases {
		simulate(t, *firstSeed, c.check)
		plays.Go(func() {
			t.Run(c.String(), func(t *testing.T) {
				result := c.play(cluster.newStage(t, c))
				if allowed := c.allowedRealResults(); !slices.Contains(allowed, result) {
					t.Errorf("the result is %+v, want one of %+v", result, allowed)
				}
			})
		})
	}
	plays.Wait()
}

// The Job controller can fail a requeued Job after the end of its hold has been recorded. The history is then corrected.
func TestInterruptedJob_FailsAfterItsHoldWasRecorded(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		histories := &sharedStore{objects: store{}}
		defer w.local.recordHistory(histories)()
		holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour, jobShape: jobShape{backoffLimit: 1, failsOnExitCode: true}})
		next := w.local.submit(request{kind: claim, locks: "a", duration: 20 * time.Minute})
		holder.controller.pods[0].lingers = 5 * time.Minute
		w.local.revoke("a")
		w.within(time.Minute, "the Job is stopped", func() bool { return workload.StateOf(holder.storedJob()).Stopped })
		holder.controller.behindUntil = w.now + 3*time.Minute
		w.within(2*time.Minute, "the next holder starts", next.started)
		w.within(5*time.Minute, "the Job fails", holder.ended)
		w.runFor(2 * time.Minute)
		w.checkLastOutcome(histories, holder)
	})
}

// The gate does not see a Job that has yet to be adopted, so the controller itself fails such a work queue.
func TestInterruptedJob_WorkQueueBeforeAdoption(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		queue := w.local.start(request{kind: job, locks: "a", duration: 1000 * time.Hour, jobShape: shapeNamed("queue").jobShape})
		w.runFor(5 * time.Second)
		queue.controller.pods[0].exit(0)
		w.runFor(5 * time.Second)
		queue.editJob(func(j *batchv1.Job) { delete(j.Labels, v1alpha1.GatedLabel) })
		queue.runs[1].lostLock = true
		w.local.removeHolds("a")
		w.within(time.Minute, "the Job fails", func() bool { return queue.outcome == v1alpha1.ReasonRevoked })
	})
}

// Random schedules with the features that stop Jobs reach a work queue that the gate must fail.
func TestRandomSchedules_ReachCutShortWorkQueue(t *testing.T) {
	t.Parallel()
	reached := map[string]int{"cut short": 0, "restarted": 0}
	forSeeds(t, func(w *world) {
		g := newGenerator(w)
		g.enabled = sets.New("work-queue", "revoke", "hold-back", "once", "trap", pick(w, jobFeatures...))
		g.frequent = g.enabled
		g.kinds = []requestKind{job}
		w.strictOrder = false
		g.run(func() {})
		for _, r := range w.requests {
			if r.controller.failedByGate {
				reached["cut short"]++
			}
			if r.workQueue && r.outcome == succeeded && slices.ContainsFunc(r.controller.pods, func(p *pod) bool { return p.stopped }) {
				reached["restarted"]++
			}
		}
	})
	checkReached(t, reached)
}
