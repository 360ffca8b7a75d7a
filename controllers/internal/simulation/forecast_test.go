package simulation

import (
	"fmt"
	"regexp"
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

// forecastSentence matches a condition, what DistLock does, and when.
var forecastSentence = regexp.MustCompile(`(?:(If it blocks a waiter|If you correct the CronJob's pod spec), )?` +
	`DistLock (fails|requeues|revokes the hold of) this (?:run|Job) at (\S+)(?: or later)? unless it starts\.`)

// forecastCase is a holder that can't start, and what users do about it.
type forecastCase struct {
	spec   spec
	holder request
	// before is done at once, and after when the advice has been read. They are "", "waiter" or "correct".
	before, after string
}

// For each cause, describe and doctor say what then happens to the holder, and when. If they
// predict nothing, it keeps the lock.
func TestForecast_ComesTrue(t *testing.T) {
	t.Parallel()
	locks := map[string]spec{
		"default": {}, "timeout": withStartTimeout(420), "zero": withStartTimeout(0),
		"Fail":     {StartTimeoutSeconds: new(int32(420)), MaxHoldPolicy: v1alpha1.MaxHoldFail},
		"max hold": {MaxHoldSeconds: new(int32(420))},
	}
	holders := map[string]request{
		"image": {obstacle: badImage}, "configuration": {obstacle: missingSecret}, "rejected": {obstacle: rejectedPod},
		"node": {obstacle: noNode}, "volume": {obstacle: slowPull}, "init container": {obstacle: slowInit}, "gates": {obstacle: schedulingGates},
		"FailJob rule": {obstacle: badImage, jobShape: jobShape{failsOnExitCode: true}},
		"half done":    {obstacle: badImage, jobShape: jobShape{completions: 2}},
		"manual run":   {obstacle: badImage, manual: true},
	}
	for lockName, s := range locks {
		for holderName, holder := range holders {
			if s.MaxHoldSeconds != nil && !slices.Contains([]string{"image", "configuration", "rejected"}, holderName) {
				continue // the limit ends the hold, whether or not the holder is stuck
			}
			for _, steps := range [][2]string{{"waiter", ""}, {"correct", ""}, {"", "waiter"}, {"", "correct"}} {
				t.Run(fmt.Sprintf("%s/%s/%s-%s", lockName, holderName, steps[0], steps[1]), func(t *testing.T) {
					simulate(t, 0, forecastCase{spec: s, holder: holder, before: steps[0], after: steps[1]}.check)
				})
			}
		}
	}
}

func (c forecastCase) check(w *world) {
	s := &scene{world: w}
	s.lock(c.spec, "a")
	cron := w.local.createCronJob("cron", "a")
	run := c.holder
	run.kind, run.locks, run.cronJob = job, "a", cron
	if run.completions > 1 {
		run.obstacle = ""
		s.holder = w.local.start(run)
		s.holder.obstacle = c.holder.obstacle
	} else {
		s.holder = w.local.submit(run)
	}
	act := map[string]func(){
		"": func() {}, "waiter": func() { s.block(request{locks: "a"}) }, "correct": func() { w.local.editCronJob(cron, changeImage) },
	}
	act[c.before]()
	w.runFor(6 * time.Minute)

	sources := map[string]string{"describe": fmt.Sprint(s.user.describe(s.holder).Problems), "doctor": fmt.Sprint(slices.Concat(s.user.doctor()))}
	for _, e := range s.user.events {
		if forecastSentence.MatchString(e.Message) {
			w.failf("an event, which outlasts the fault, has a forecast: %s", e.Message)
		}
	}
	if !strings.Contains(sources["describe"], diagnosis.HolderStuck) && c.before != "waiter" {
		delete(sources, "describe") // a holder that may only be slow is reported if it delays a waiter
		delete(sources, "doctor")
	}
	act[c.after]()
	action, at := s.awaitEndOfHold(15 * time.Minute)
	for source, text := range sources {
		wantAction, wantAt := c.predictionIn(text)
		sameAction := action == wantAction || (action != "" && wantAction == "revokes the hold of")
		if !sameAction || at.Sub(wantAt).Abs() > 5*time.Second {
			w.failf("DistLock %q the holder at %s, but %s says: %s", action, at, source, text)
		}
	}
}

// predictionIn returns the last prediction in a text whose condition the case fulfills, or zero values.
func (c forecastCase) predictionIn(text string) (action string, at time.Time) {
	for _, sentence := range forecastSentence.FindAllStringSubmatch(text, -1) {
		step := map[string]string{"If it blocks a waiter": "waiter", "If you correct the CronJob's pod spec": "correct"}[sentence[1]]
		if step == "" || step == c.before || step == c.after {
			action, at = sentence[2], must(time.Parse(time.RFC3339, sentence[3]))
		}
	}
	return action, at
}

// awaitEndOfHold returns what DistLock does with the holder, in the words of a forecast, and when. It returns zero values
// if the holder keeps the lock.
func (s *scene) awaitEndOfHold(limit time.Duration) (action string, at time.Time) {
	isRevoked := func() bool {
		holds := s.local.lock("a").Status.Holders
		return len(holds) == 0 || holds[0].RevokeTime != nil
	}
	if !s.runUntil(limit, isRevoked) {
		return "", at
	}
	at = time.Now()
	s.runFor(time.Minute)
	if workload.Decision(s.holder.storedJob()) != nil {
		return "fails", at
	}
	return "requeues", at
}

// The command in the advice does at once what DistLock would do later.
func TestForecast_CommandActsNow(t *testing.T) {
	t.Parallel()
	for advice, policy := range map[remedy.Remedy]v1alpha1.MaxHoldPolicy{remedy.RequeueJob: "", remedy.FailJob: v1alpha1.MaxHoldFail} {
		withScene(t, func(s *scene) {
			s.lock(spec{StartTimeoutSeconds: new(int32(600)), MaxHoldPolicy: policy}, "a")
			holder := s.local.submitRuns(1, request{locks: "a", obstacle: badImage})[0]
			s.block(request{locks: "a"})
			s.runFor(time.Minute)
			s.follow(advice, func(args []string) {
				l := clone(s.named("DistLock", args).(*v1alpha1.DistLock))
				h := l.Status.Holders[0]
				s.within(0, "the command names the holder", func() bool { return args[2] == "Job/"+h.Ref.Name })
				state, _ := must(protocol.StateOf(l)).Revoke(h.Owner, time.Now())
				if advice == remedy.FailJob {
					state = state.FailJob(h.Owner, v1alpha1.ReasonRevoked)
				}
				l.Status = state.Status
				must(s.local.update("admin", l, true))
			})
			s.within(time.Minute, "the waiter starts", s.blocked.started)
			s.within(0, "only --fail has failed the holder", func() bool { return holder.ended() == (advice == remedy.FailJob) })
			s.removeObstacles()
		})
	}
}

// A run that fails after a yield names what kept it from starting, and doctor does not advise raising a limit.
func TestYield_FailureNamesCause(t *testing.T) {
	t.Parallel()
	for reason, policy := range map[string]v1alpha1.MaxHoldPolicy{v1alpha1.ReasonWaitTimeout: "", v1alpha1.ReasonMaxHoldExceeded: v1alpha1.MaxHoldFail} {
		withScene(t, func(s *scene) {
			s.lock(spec{StartTimeoutSeconds: new(int32(20)), MaxHoldPolicy: policy}, "a")
			run := s.local.submitRuns(1, request{locks: "a", cronJob: s.local.createCronJob("cron", "a"), timeout: 15, obstacle: badImage})[0]
			s.block(request{locks: "a", duration: 10 * time.Second})
			s.within(time.Minute, "the run fails with its cause", func() bool { return run.failedWith(reason, "ImagePullBackOff") })
			s.within(0, "doctor advises no other limit", func() bool { return !strings.Contains(s.user.said(), "raise") })
			s.follow(remedy.RepairYieldedJob, func([]string) {})
		})
	}
}

// An outdated holder is suspended until its pod has terminated. Its CronJob is correct by then, so doctor advises no repair.
func TestForecast_NoRepairAdviceForOutdatedRun(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{StartTimeoutSeconds: new(int32(20))}, "a")
		cron := s.local.createCronJob("cron", "a")
		run := s.local.submitRuns(1, request{locks: "a", cronJob: cron, obstacle: badImage})[0]
		s.local.editCronJob(cron, changeImage)
		s.within(time.Minute, "the run is marked", func() bool { return run.storedJob().Annotations[v1alpha1.OutdatedAnnotation] != "" })
		s.within(0, "doctor reports no yield", func() bool { return !strings.Contains(s.user.said(), diagnosis.JobYielded+":") })
	})
}

// A run that yields only to its own backlog gets the lock again in the write that ends its hold. The new hold has no
// age, so the run is not reported as one whose resumption is rejected.
func TestYield_NewHoldIsNotReportedAsSuspended(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{StartTimeoutSeconds: new(int32(20))}, "a")
		s.local.submitRuns(2, request{locks: "a", cronJob: s.local.createCronJob("cron", "a"), obstacle: rejectedPod})
		for range 90 {
			s.runFor(time.Second)
			s.within(0, "nothing calls it suspended", func() bool { return !strings.Contains(s.user.said(), "still suspended") })
		}
		s.removeObstacles()
	})
}
