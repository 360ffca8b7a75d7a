package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"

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
}

func (c revocationCase) isPlain() bool {
	h := c.holder
	hasOption := h.skip || h.timeout > 0 || h.helmHook || h.group != "" || h.failsIfOutdated
	return h.jobShape == withRetry && h.duration > c.after+time.Minute && !hasOption && !c.fail && !c.held && !c.deleted && !c.evicted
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

// Each definite forecast of a revocation comes true, that for a plain Job is "queues again", and each names the Job's locks.
func TestRevocationForecast_ComesTrue(t *testing.T) {
	t.Parallel()
	cases, fates := *seeds, map[diagnosis.Fate]int{}
	for seed := *firstSeed; seed < *firstSeed+cases && !t.Failed(); seed++ {
		simulate(t, seed, func(w *world) { fates[randomRevocationCase(w).check(&scene{world: w})]++ })
	}
	t.Log(fates)
	for _, fate := range []diagnosis.Fate{diagnosis.QueuesAgain, diagnosis.Fails, diagnosis.CanFail, diagnosis.DoesNotRunAgain} {
		if fates[fate] == 0 && cases >= 100 && !t.Failed() {
			t.Errorf("no forecast was %q", fate)
		}
	}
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
	return protocol.State{Status: s.local.lock("a").Status}.Hold(protocol.JobOwner(s.holder.name, s.holder.object.GetUID()))
}

// check revokes the hold, and returns the forecast fate. That is empty if the hold has ended before.
func (c revocationCase) check(s *scene) diagnosis.Fate {
	hold, holds := c.arrange(s)
	if !holds {
		return ""
	}
	u := must(s.user.inspector().UsageWithPods(s.ctx, s.local.lock("a")))
	forecast, _ := s.user.inspector().ForecastRevocation(s.ctx, u, hold, c.fail)
	s.logf("the forecast for %+v is: %s", c, forecast.Text)
	if c.isPlain() && forecast.Fate != diagnosis.QueuesAgain {
		s.failf("the forecast for a plain Job is: %s", forecast.Text)
	}
	if want := map[bool]string{false: "DistLock a when", true: "DistLocks a, b when"}[protocol.IsMultiLock(c.holder.locks)]; !strings.Contains(forecast.Text, want) {
		s.failf("want %q in: %s", want, forecast.Text)
	}
	s.local.editStatus("a", func(l protocol.State) protocol.State {
		l = must(l.Revoke(hold.Owner, time.Now()))
		if c.fail {
			l = l.FailJob(hold.Owner, v1alpha1.ReasonRevoked)
		}
		return l
	})
	running := slices.DeleteFunc(slices.Clone(s.holder.controller.pods), func(p *pod) bool { return !p.mayRun() })
	isResumed := func() bool {
		j := s.holder.storedJob()
		return j != nil && workload.Token(j) > hold.FencingToken
	}
	s.runUntil(10*time.Minute, func() bool { return isResumed() || s.holder.ended() })
	outcome := s.holder.outcome
	cameTrue := map[diagnosis.Fate]bool{
		diagnosis.QueuesAgain:     isResumed() || outcome == v1alpha1.ReasonAlreadyDone,
		diagnosis.Fails:           !isResumed() && s.holder.ended() && outcome != succeeded,
		diagnosis.DoesNotRunAgain: !isResumed(),
		diagnosis.CanFail:         true,
	}[forecast.Fate]
	// No forecast can know that a pod is about to finish, or whether the last success meets a success policy.
	mayFinishFirst := slices.ContainsFunc(running, func(p *pod) bool { return !p.interrupted }) || c.holder.successCount > 0
	finishedFirst := mayFinishFirst && outcome == succeeded && !isResumed()
	if !cameTrue && !finishedFirst {
		s.failf("the outcome is %q, and the Job was resumed: %t, but the forecast was: %s", outcome, isResumed(), forecast.Text)
	}
	return forecast.Fate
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
