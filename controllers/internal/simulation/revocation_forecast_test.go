package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// revocationCase is a Job that holds the lock a, and what surrounds it when its hold is revoked.
type revocationCase struct {
	spec   spec
	holder request
	// others are submitted once the holder has the lock.
	others                       []request
	atHub, fail, held, corrected bool
	deleted, evicted             bool
	after                        time.Duration // from the grant to the revocation
	// awaits delays the revocation further, until the forecast has this reason.
	awaits diagnosis.FateReason
	// controllerIsDown holds from the grant to the revocation.
	controllerIsDown bool
	// mayOnlyGetJob and mayNotReadJob limit what the user can read.
	mayOnlyGetJob, mayNotReadJob bool
}

func (c revocationCase) isPlain() bool {
	h := c.holder
	hasOption := h.skip || h.timeout > 0 || h.helmHook || h.group != "" || h.failsIfOutdated
	return c.awaits == "" && h.jobShape == withRetry && h.duration > c.after+time.Minute && !hasOption && !c.fail && !c.held && !c.deleted && !c.evicted
}

func randomRevocationCase(w *world) revocationCase {
	often, rarely := func() bool { return w.chance(0.25) }, func() bool { return w.chance(0.07) }
	c := revocationCase{
		spec:  spec{Remember: 5, MaxHoldPolicy: pick(w, "", "", v1alpha1.MaxHoldFail, requeue), MinHoldSeconds: pick[int32](w, 0, 0, 0, 60)},
		after: w.randomDuration(20 * time.Second), atHub: rarely(), fail: rarely(), held: rarely(), deleted: rarely(), evicted: rarely(), corrected: often(),
	}
	h := request{kind: job, locks: "a", duration: pick(w, 5*time.Minute, 5*time.Minute, 8*time.Second), jobShape: withRetry, ahead: pick[int32](w, 0, 0, 600)}
	if w.chance(0.6) {
		h.jobShape = jobShape{
			backoffLimit: pick[int32](w, 0, 1, 6), trapsSignal: often(), adopted: rarely(), ignoresDisruptions: often(), failsOnExitCode: rarely(),
			parallelism: pick[int32](w, 1, 1, 2), completions: pick[int32](w, 1, 1, 3), workQueue: rarely(), sidecarStop: pick(w, 0, 0, 4*time.Second),
			deadlineSeconds: pick[int64](w, 0, 0, 3600), failures: pick(w, 0, 0, 0, 1),
		}
		h.indexed = !h.workQueue && often()
		h.failsIndexes = h.indexed && w.chance(0.5)
		if h.indexed && often() {
			h.successCount = 1
		}
	}
	switch pick(w, "", "", "", "skip", "timeout", "hook") {
	case "skip":
		h.skip = true
	case "timeout":
		h.timeout = 30
	case "hook":
		h.helmHook = true
	}
	switch pick(w, "", "", "several", "once", "group", "guest", "shared", "run") {
	case "several":
		h.locks, c.atHub = pick(w, "a,b", "b,a"), false
	case "once":
		h.once, h.skip = "work", false
	case "group":
		h.group = "deploy"
	case "guest":
		h.guest, c.spec.AllowedNamespaces = true, []string{guestNamespace}
	case "shared":
		c.spec.Capacity, h.permits = new(int32(2)), 2
	case "run":
		h.cronJob, h.failsIfOutdated = w.local.createCronJob("cron", "a"), w.chance(0.5)
	}
	if rarely() {
		h.obstacle = pick(w, badImage, noNode, slowInit, rejectedPod)
	}
	c.holder = h
	for range w.rand.IntN(3) {
		other := request{kind: pick(w, job, job, claim), locks: "a", duration: pick(w, time.Second, time.Minute)}
		if other.kind == job && w.chance(0.6) {
			other.group, other.once = h.group, h.once
			other.cancels = h.group != "" && rarely()
		}
		c.others = append(c.others, other)
	}
	return c
}

// caseWithReason returns a case that leads to a reason. Some reasons last for only a moment, which a random case rarely meets.
func caseWithReason(w *world, reason diagnosis.FateReason) revocationCase {
	c := revocationCase{awaits: reason, after: 5 * time.Second, holder: request{kind: job, locks: "a", duration: 5 * time.Minute, jobShape: withRetry}}
	h, waiter := &c.holder, request{kind: job, locks: "a", duration: time.Minute}
	switch reason {
	case diagnosis.JobDeleted:
		c.deleted = true
	case diagnosis.JobEnded:
		c.controllerIsDown = true
	case diagnosis.WorkSucceeded:
		h.sidecarStop = 4 * time.Second
	case diagnosis.WorkQueueFinished:
		h.workQueue, h.parallelism, h.failures = true, 2, 1 // the replacement of the failed pod is still working
	case diagnosis.MayFinishWorkQueue:
		h.workQueue, h.parallelism, h.failures, h.sidecarStop = true, 2, 1, 4*time.Second
	case diagnosis.FailureRequested:
		c.fail = true
	case diagnosis.StaysHeldBack:
		c.held = true
	case diagnosis.HasRunWithoutRetries:
		h.backoffLimit = 0
	case diagnosis.MayRunWithoutRetries:
		h.backoffLimit, h.obstacle = 0, noNode
	case diagnosis.HasSuccessor:
		h.group, waiter.group = "deploy", "deploy"
	case diagnosis.MayHaveSuccessor:
		h.group, c.mayOnlyGetJob = "deploy", true
	case diagnosis.IsOutdatedRun:
		h.cronJob, h.obstacle, c.corrected = w.local.createCronJob("cron", "a"), badImage, true
	case diagnosis.MayBecomeOutdated:
		h.cronJob, h.failsIfOutdated = w.local.createCronJob("cron", "a"), true
		c.corrected = true
	case diagnosis.JobNotRead:
		c.mayNotReadJob = true
	case diagnosis.MayMatchFailJobRule:
		h.failsOnExitCode = true
	case diagnosis.MayCountEndedPod:
		c.evicted = true
	case diagnosis.MayBeSkipped:
		h.skip = true
	case diagnosis.MayTimeOut:
		h.timeout = 30
	}
	c.others = []request{waiter}
	return c
}

// Each definite forecast of a revocation comes true, that for a plain Job is "queues again", and each names the Job's locks.
// Every reason occurs, so no rule can be removed unnoticed.
func TestRevocationForecast_ComesTrue(t *testing.T) {
	t.Parallel()
	fates, reasons := map[diagnosis.Fate]int{}, map[diagnosis.FateReason]int{}
	check := func(seed uint64, newCase func(*world) revocationCase) {
		simulate(t, seed, func(w *world) {
			forecast := newCase(w).check(&scene{world: w})
			fates[forecast.Fate]++
			for _, reason := range forecast.Reasons {
				reasons[reason]++
			}
		})
	}
	for seed := *firstSeed; seed < *firstSeed+*seeds && !t.Failed(); seed++ {
		check(seed, randomRevocationCase)
	}
	for _, reason := range diagnosis.FateReasons {
		check(*firstSeed, func(w *world) revocationCase { return caseWithReason(w, reason) })
		if reasons[reason] == 0 {
			t.Errorf("no forecast had the reason %s", reason)
		}
	}
	t.Log(fates, reasons)
	if fates[diagnosis.QueuesAgain] == 0 && *seeds >= 100 && !t.Failed() {
		t.Errorf("no forecast was %q", diagnosis.QueuesAgain)
	}
}

// Each risk in a Job's settings is real: under some schedule, it fails the revoked Job.
func TestRevocationForecast_RisksAreReal(t *testing.T) {
	t.Parallel()
	for _, reason := range []diagnosis.FateReason{diagnosis.MayMatchFailJobRule, diagnosis.MayBeSkipped, diagnosis.MayTimeOut, diagnosis.MayBecomeOutdated} {
		hasFailed := false
		for seed := uint64(0); seed < 20 && !hasFailed; seed++ {
			simulate(t, seed, func(w *world) {
				s := &scene{world: w}
				caseWithReason(w, reason).check(s)
				hasFailed = s.holder.ended() && s.holder.outcome != succeeded
			})
		}
		if !hasFailed {
			t.Errorf("no Job has failed for the reason %s", reason)
		}
	}
}

// A Job that is held back starts again after its resume if the forecast has promised that, and not if it has ruled that out.
func TestHoldBackForecast_ComesTrue(t *testing.T) {
	t.Parallel()
	fates := map[diagnosis.Fate]int{}
	for seed := *firstSeed; seed < *firstSeed+*seeds && !t.Failed(); seed++ {
		simulate(t, seed, func(w *world) { fates[randomRevocationCase(w).checkHoldBack(&scene{world: w})]++ })
	}
	simulate(t, *firstSeed, func(w *world) {
		fates[caseWithReason(w, diagnosis.WorkQueueFinished).checkHoldBack(&scene{world: w})]++
	})
	t.Log(fates)
	for _, fate := range []diagnosis.Fate{diagnosis.QueuesAgain, diagnosis.CanFail, diagnosis.Fails} {
		if fates[fate] == 0 && *seeds >= 100 && !t.Failed() {
			t.Errorf("no forecast was %q", fate)
		}
	}
}

// checkHoldBack holds the Job back, resumes it, and returns the forecast fate. That is empty if the Job has ended before.
func (c revocationCase) checkHoldBack(s *scene) diagnosis.Fate {
	c.deleted, c.held, c.evicted = false, false, false // the Job does not show an eviction at once
	hold, holds := c.arrange(s)
	if c.awaits != "" {
		s.runFor(2 * time.Second) // for the Job to count its pod
	}
	if !holds || workload.Decision(s.holder.storedJob()) != nil {
		return ""
	}
	forecast := diagnosis.ForecastHoldBack(s.holder.storedJob())
	running := slices.DeleteFunc(slices.Clone(s.holder.controller.pods), func(p *pod) bool { return !p.mayRun() })
	hasUncountedSuccess := workload.StateOf(s.holder.storedJob(), s.storedPods()...).Counting
	s.holder.holdBack()
	s.runFor(2 * time.Minute)
	if !s.holder.ended() {
		s.holder.resume()
	}
	s.runUntil(10*time.Minute, func() bool { return s.isResumedAfter(hold) || s.holder.ended() })
	finishedFirst := hasUncountedSuccess || mayHaveFinishedFirst(running)
	if !s.cameTrue(forecast.Fate, hold, finishedFirst) {
		s.failf("the outcome of %+v is %q, but the forecast was %+v", c, s.holder.outcome, forecast)
	}
	return forecast.Fate
}

func (s *scene) storedPods() (pods []corev1.Pod) {
	for _, stored := range s.local.list("Pod", client.MatchingLabels{batchv1.ControllerUidLabel: string(s.holder.object.GetUID())}) {
		pods = append(pods, *stored.(*corev1.Pod))
	}
	return pods
}

// arrange returns the holder's hold at the time of the revocation, and whether it still has one.
func (c revocationCase) arrange(s *scene) (v1alpha1.Hold, bool) {
	if c.atHub {
		s.hubLock(c.spec)
	} else {
		s.lock(c.spec, "a", "b")
	}
	s.holder = s.local.submit(c.holder)
	s.within(time.Minute, "the Job holds the lock", func() bool { return s.local.holds(s.holder) })
	for _, other := range c.others {
		s.local.submit(other)
	}
	s.runFor(c.after)
	if c.controllerIsDown {
		s.local.crashControllers()
	}
	if c.corrected && c.holder.cronJob != nil {
		s.local.editCronJob(c.holder.cronJob, changeImage)
	}
	switch running := slices.IndexFunc(s.holder.controller.pods, (*pod).mayRun); {
	case s.holder.ended():
	case c.held:
		s.holder.holdBack()
	case c.deleted:
		s.holder.deleteJob(false)
	case c.evicted && running >= 0:
		s.holder.controller.pods[running].evict()
		s.runFor(s.randomDuration(2 * time.Second))
	}
	if c.awaits != "" {
		s.within(30*time.Minute, "the forecast has the reason "+string(c.awaits), func() bool {
			hold, holds := s.holdOfJob()
			return holds && slices.Contains(c.forecast(s, hold).Reasons, c.awaits)
		})
	}
	return s.holdOfJob()
}

func (s *scene) holdOfJob() (v1alpha1.Hold, bool) {
	return protocol.State{Status: s.local.lock("a").Status}.Hold(protocol.JobOwner(s.holder.name, s.holder.object.GetUID()))
}

func (c revocationCase) forecast(s *scene, hold v1alpha1.Hold) diagnosis.RevocationForecast {
	l, user := s.local.lock("a"), s.user.inspector()
	onlyLock := diagnosis.Usages{}.Of(l)
	switch {
	case c.mayNotReadJob:
		return onlyLock.ForecastRevocation(diagnosis.Revocation{Hold: hold, Locks: []string{"a"}})
	case c.mayOnlyGetJob:
		return user.ForecastRevocation(s.ctx, onlyLock, hold, c.fail)
	}
	return user.ForecastRevocation(s.ctx, must(user.UsageWithPods(s.ctx, l)), hold, c.fail)
}

// check revokes the hold, and returns the forecast. That is the zero value if the hold has ended before.
func (c revocationCase) check(s *scene) diagnosis.RevocationForecast {
	hold, holds := c.arrange(s)
	if !holds {
		return diagnosis.RevocationForecast{}
	}
	forecast := c.forecast(s, hold)
	s.logf("the forecast for %+v is: %s", c, forecast.Text)
	if c.isPlain() && forecast.Fate != diagnosis.QueuesAgain {
		s.failf("the forecast for a plain Job is: %s", forecast.Text)
	}
	if want := map[bool]string{false: "loses DistLock a ", true: "loses DistLocks a, b "}[protocol.IsMultiLock(c.holder.locks)]; !strings.Contains(forecast.Text, want) {
		s.failf("want %q in: %s", want, forecast.Text)
	}
	s.local.editStatus("a", func(l protocol.State) protocol.State {
		l = must(l.Revoke(hold.Owner, time.Now()))
		if c.fail {
			l = l.FailJob(hold.Owner, v1alpha1.ReasonRevoked)
		}
		return l
	})
	if c.controllerIsDown {
		s.startControllers()
	}
	running := slices.DeleteFunc(slices.Clone(s.holder.controller.pods), func(p *pod) bool { return !p.mayRun() })
	s.within(3*time.Minute, "the hold ends", func() bool {
		now, _ := s.holdOfJob()
		return now.FencingToken != hold.FencingToken
	})
	s.runUntil(10*time.Minute, func() bool { return s.isResumedAfter(hold) || s.holder.ended() })
	if !s.cameTrue(forecast.Fate, hold, mayHaveFinishedFirst(running)) {
		s.failf("the outcome is %q, and the Job was resumed: %t, but the forecast was: %s", s.holder.outcome, s.isResumedAfter(hold), forecast.Text)
	}
	return forecast
}

// mayHaveFinishedFirst covers what no forecast can know: that a pod is about to finish.
// running are the pods at the time of the forecast.
func mayHaveFinishedFirst(running []*pod) bool {
	return slices.ContainsFunc(running, func(p *pod) bool { return !p.interrupted })
}

func (s *scene) isResumedAfter(hold v1alpha1.Hold) bool {
	j := s.holder.storedJob()
	return j != nil && workload.Token(j) > hold.FencingToken
}

// cameTrue reports whether the Job has met a fate after its hold.
func (s *scene) cameTrue(fate diagnosis.Fate, hold v1alpha1.Hold, finishedFirst bool) bool {
	outcome, isResumed := s.holder.outcome, s.isResumedAfter(hold)
	endedWorkQueue := s.holder.workQueue && outcome == v1alpha1.ReasonRevoked
	if finishedFirst && (outcome == succeeded || endedWorkQueue) && !isResumed {
		return true
	}
	return map[diagnosis.Fate]bool{
		diagnosis.QueuesAgain:     isResumed || outcome == v1alpha1.ReasonAlreadyDone,
		diagnosis.Fails:           !isResumed && s.holder.ended() && outcome != succeeded,
		diagnosis.DoesNotRunAgain: !isResumed,
		diagnosis.CanFail:         true,
	}[fate]
}

// While nothing stops a revoked Job, deleting its pod frees nothing and costs a retry. So the advice is about the controller.
func TestRevocation_AdviceWhileJobIsNotStopped(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.behind(request{kind: job, duration: 5 * time.Minute, jobShape: withRetry})
		s.local.crashControllers()
		s.local.revoke("a")
		s.runFor(time.Minute)
		said := s.user.said()
		if !strings.Contains(said, remedy.AllowJobUpdate.Text(lockNamespace, s.holder.name)) || strings.Contains(said, "kubectl delete") {
			s.failf("doctor says:\n%s", said)
		}
		s.startControllers()
		s.within(time.Minute, "the waiter starts", s.blocked.started)
	})
}
