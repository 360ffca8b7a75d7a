package simulation

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// alarm matches a line that calls a lock stuck, predicts the end of a hold, or advises ending one.
var alarm = regexp.MustCompile(`(?:HolderStuck|LockHeldUp|JobYielded|DistLock fails|DistLock requeues|kubectl delete|kubectl distlock revoke).*`)

// For a Job that completes by itself after retries, evictions or preemption, nothing calls the lock stuck or advises
// deleting the Job.
func TestRandomSchedules_NoAlarmForJobsThatRecover(t *testing.T) {
	t.Parallel()
	forSeeds(t, func(w *world) {
		s := spec{StartTimeoutSeconds: nonZero(pick[int32](w, 0, 0, 600)), Capacity: new(pick[int32](w, 1, 1, 2))}
		locks := w.withRandomLocks(s)
		user := w.local.observe()
		cron := w.local.createCronJob("cron", locks)
		run := w.local.submitRuns(1, w.withRetries(request{locks: locks, cronJob: pick(w, cron, cron, nil)}))[0]
		if w.chance(0.8) {
			w.local.submit(request{kind: job, locks: locks})
		}
		w.monitor(func() string {
			if w.local.exports(metrics.HolderNotStarted) {
				return "the alert's metric is set"
			}
			return ""
		}, 2*time.Minute, time.Minute)
		for disturbances := 4; !run.ended() && w.failure == "" && w.now < 24*time.Hour; {
			w.runFor(w.randomDuration(pick(w, 5*time.Second, 90*time.Second)))
			if said := alarm.FindString(user.saidAbout(run)); said != "" {
				w.failf("%s needs no intervention, but DistLock says: %s", run.name, said)
			}
			if disturbances > 0 && w.chance(0.3) {
				disturbances--
				w.local.editCronJob(cron, changeImage)
				w.disturb([]*request{run})
				user.attach()
			}
		}
		w.within(0, "the Job has succeeded", func() bool { return run.outcome == succeeded })
	})
}

// withRetries returns a Job whose pods fail, restart a container, or wait for a node or for quota as they do after a preemption.
func (w *world) withRetries(r request) request {
	r.duration = pick(w, 5*time.Second, 2*time.Minute, 8*time.Minute)
	r.jobShape = jobShape{
		completions: pick[int32](w, 1, 1, 3), parallelism: pick[int32](w, 1, 1, 2), backoffLimit: 20, failures: w.rand.IntN(3),
		ignoresDisruptions: w.chance(0.4), hasSidecar: w.chance(0.3),
	}
	r.pace.backoff = pick(w, 0, 40*time.Second, w.randomDuration(maxBackoff-10*time.Second))
	restartsContainers := !r.ignoresDisruptions && w.chance(0.3) // a podFailurePolicy needs restartPolicy: Never
	r.podDelays = func() []delay {
		delays := []delay{{pick(w, noNode, schedulingGates), pick(w, 0, w.randomDuration(3*time.Minute))}, {slowPull, w.randomDuration(time.Minute)}}
		if restartsContainers {
			delays = append(delays, delay{crashLoop, w.randomDuration(8 * time.Minute)})
		}
		return delays
	}
	return r
}

// saidAbout adds to said the findings of describe, and those of list and the web UI.
func (o *observer) saidAbout(r *request) string {
	ctx := o.cluster.world.ctx
	text, problems := o.said(), o.describe(r).Problems
	for _, lock := range must(o.inspector().Overview(ctx, lockNamespace)).Findings {
		problems = append(problems, lock.Problems...)
	}
	for _, p := range problems {
		text += fmt.Sprintf("\n%s: %s", p.Reason, p)
	}
	return text
}

// A failed pod that is not replaced is reported once the longest backoff has passed.
func TestAdvice_RetryIsOverdue(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.behind(request{kind: job, duration: 5 * time.Second, jobShape: jobShape{backoffLimit: 6, failures: 1}})
		s.holder.controller.rejectsPods = true
		s.runFor(maxBackoff)
		s.within(0, "nothing is reported", func() bool { return !alarm.MatchString(s.user.said()) })
		s.runFor(90 * time.Second)
		s.within(0, "doctor reports it", func() bool { return s.user.reports(diagnosis.HolderStuck) })
		s.within(0, "an event reports it", func() bool {
			return slices.ContainsFunc(s.user.events, func(e corev1.Event) bool { return e.Reason == events.Blocked })
		})
		s.holder.removeObstacle()
	})
}

// An evicted pod that is not replaced is reported after the longest backoff, although it has left no time behind.
func TestAdvice_ReplacementOfLostPodIsOverdue(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.behind(request{kind: job, duration: time.Minute, jobShape: jobShape{backoffLimit: 6}})
		s.holder.controller.rejectsPods = true
		s.holderPod().evict()
		s.runFor(30 * time.Second)
		s.holder.editJob(func(j *batchv1.Job) { // the simulated Job controller has no managed fields
			j.ManagedFields = []metav1.ManagedFieldsEntry{{Subresource: "status", Time: new(metav1.Now())}}
		})
		s.runFor(maxBackoff)
		s.within(0, "doctor is content", func() bool { return !s.user.reports(diagnosis.HolderStuck) })
		s.runFor(90 * time.Second)
		s.within(0, "doctor reports it", func() bool { return s.user.reports(diagnosis.HolderStuck) })
		s.holder.removeObstacle()
	})
}

// destructiveCommand matches the namespace, two arguments and the flag of a command that deletes or stops something.
var destructiveCommand = regexp.MustCompile(`kubectl (?:delete|distlock revoke) -n (\S+) (\S+) (\S+)(?: (--\S+))?`)

// runAdvisedCommands runs every destructive command that doctor or an event gives. There must be one.
func (s *scene) runAdvisedCommands() {
	commands := destructiveCommand.FindAllStringSubmatch(s.user.said(), -1)
	if len(commands) == 0 {
		s.failf("no command is in:\n%s", s.user.said())
	}
	for _, words := range slices.CompactFunc(commands, slices.Equal) {
		s.logf("the user runs %s", words[0])
		namespace, kindOrLock, name, flag := words[1], words[2], words[3], words[4]
		switch {
		case kindOrLock == "job":
			s.deleteJob(s.named("Job", []string{namespace, name}))
		case kindOrLock == "pod":
			s.deleteNamedPod([]string{namespace, name})
		case kindOrLock == "lockclaim":
			s.deleteNamedClaim([]string{namespace, name})
		case flag == "--waiting":
			s.deleteWaitingRuns([]string{namespace, kindOrLock, strings.TrimPrefix(name, "cronjob/")})
		case flag == "--same-spec":
			s.deleteBrokenRuns(words[1:])
		case flag == "--fail", flag == "":
			holder := s.named("Job", []string{namespace, strings.TrimPrefix(name, "Job/")})
			s.revokeJob(kindOrLock, protocol.JobOwner(holder.GetName(), holder.GetUID()), flag == "--fail")
		default:
			s.failf("unknown command: %s", words[0])
		}
	}
}

func (s *scene) revokeJob(lock, owner string, fail bool) {
	s.local.editStatus(lock, func(state protocol.State) protocol.State {
		state = must(state.Revoke(owner, time.Now()))
		if fail {
			return state.FailJob(owner, v1alpha1.ReasonRevoked)
		}
		return state
	})
}

// expectUnharmed checks that each Job succeeds with its first pod.
func (s *scene) expectUnharmed(healthy ...*request) {
	for _, r := range healthy {
		s.within(time.Hour, r.name+" ends", r.ended)
		s.within(0, r.name+" is unharmed", func() bool { return r.outcome == succeeded && len(r.runs) == 1 })
	}
}

// The commands that are advised for the runs of a CronJob spare its healthy runs: one that is running, and those that are
// waiting and that the advice does not name.
func TestAdvice_CommandsSpareHealthyRuns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spec spec
		// The advice is about count runs like this one. They have the pod spec of the running one.
		run   request
		count int
	}{
		"broken backlog":    {run: request{obstacle: badImage}, count: 3},
		"broken manual run": {run: request{obstacle: badImage, manual: true}, count: 1},
		"requeue":           {spec: withStartTimeout(600), run: request{obstacle: badImage, manual: true}, count: 1},
		"fail": {
			spec: spec{StartTimeoutSeconds: new(int32(600)), MaxHoldPolicy: v1alpha1.MaxHoldFail},
			run:  request{obstacle: badImage, manual: true}, count: 1,
		},
		"long backlog": {run: request{permits: 2}, count: diagnosis.MinBacklog},
	} {
		t.Run(name, func(t *testing.T) {
			withScene(t, func(s *scene) {
				c.spec.Capacity = new(int32(2))
				s.lock(c.spec, "a")
				cron := s.local.createCronJob("cron", "a")
				healthy := s.local.submitRuns(1, request{locks: "a", cronJob: cron, duration: 5 * time.Minute})
				c.run.locks, c.run.cronJob = "a", cron
				s.local.submitRuns(c.count, c.run)
				healthy = append(healthy,
					s.local.submit(request{kind: job, locks: "a", cronJob: cron, manual: true}),
					s.local.submit(request{kind: job, locks: "a", cronJob: s.local.createCronJob("other", "a")}))
				if c.run.obstacle != "" { // the corrected run
					healthy = append(healthy, s.local.submit(request{kind: job, locks: "a", cronJob: s.local.editCronJob(cron, changeImage)}))
				}
				s.runFor(time.Minute)
				s.runAdvisedCommands()
				s.within(2*time.Minute, "the next waiter starts", healthy[1].started)
				s.expectUnharmed(healthy...)
				s.removeObstacles()
			})
		})
	}
}

// The command for a run that cannot start deletes nothing if the user has fixed the cause, and the pod is starting.
func TestAdvice_CommandSparesStartingRun(t *testing.T) {
	t.Parallel()
	for _, next := range []obstacle{slowPull, noNode} {
		withScene(t, func(s *scene) {
			s.lock(spec{}, "a")
			delays := func() []delay { return []delay{{next, 2 * time.Minute}} }
			runs := s.local.submitRuns(2, request{locks: "a", cronJob: s.local.createCronJob("cron", "a"), obstacle: rejectedPod, podDelays: delays})
			s.runFor(time.Minute)
			s.follow(remedy.DeleteBrokenRuns, func(args []string) {
				s.removeObstacles()
				s.runFor(time.Minute)
				s.deleteBrokenRuns(args)
			})
			s.expectUnharmed(runs...)
		})
	}
}

// A run whose volume cannot be mounted keeps a lock without a start timeout. describe and doctor give the command that
// frees the lock, which spares the runs from after the deploy.
func TestAdvice_RunThatNoTimeoutEnds(t *testing.T) {
	t.Parallel()
	for _, s := range []spec{{}, withStartTimeout(0)} {
		withScene(t, func(sc *scene) {
			sc.lock(s, "a")
			cron := sc.local.createCronJob("cron", "a")
			broken := sc.local.submitRuns(2, request{locks: "a", cronJob: cron, obstacle: slowPull})
			deployed := sc.local.submit(request{kind: job, locks: "a", cronJob: sc.local.editCronJob(cron, changeImage)})
			sc.runFor(30 * time.Minute)
			sc.within(0, "describe gives the command", func() bool {
				return strings.Contains(fmt.Sprint(sc.user.describe(deployed).Problems), "--same-spec")
			})
			sc.follow(remedy.DeleteUnstartedRuns, func(args []string) { sc.deleteBrokenRuns(args[1:]) })
			sc.expectUnharmed(deployed)
			sc.within(0, "the broken runs are deleted", func() bool { return broken[0].deleted && broken[1].deleted })
		})
	}
}

// The command deletes a whole backlog, so the advice first offers the repair that saves it.
func TestAdvice_RepairSavesUnstartedRuns(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{}, "a")
		runs := s.local.submitRuns(3, request{locks: "a", cronJob: s.local.createCronJob("cron", "a"), obstacle: slowPull})
		s.runFor(30 * time.Minute)
		s.within(0, "the repair precedes the command", func() bool {
			advice, _, hasCommand := strings.Cut(fmt.Sprint(s.user.describe(runs[1]).Problems), "--same-spec")
			return hasCommand && strings.Contains(advice, "fix the cause first")
		})
		s.removeObstacles()
		for _, run := range runs {
			s.expectUnharmed(run)
		}
	})
}

// No such command is given for a run that is working in an init container, that blocks nobody, or that is manual.
func TestAdvice_NoCommandForSlowRun(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		run       request
		hasWaiter bool
	}{
		"init container": {run: request{obstacle: slowInit}, hasWaiter: true},
		"no waiter":      {run: request{obstacle: slowPull}},
		"manual run":     {run: request{obstacle: slowPull, manual: true}, hasWaiter: true},
	} {
		t.Run(name, func(t *testing.T) {
			withScene(t, func(s *scene) {
				s.lock(spec{}, "a")
				c.run.locks = "a"
				c.run.cronJob = s.local.createCronJob("cron", "a")
				run := s.local.submitRuns(1, c.run)[0]
				if c.hasWaiter {
					s.block(request{locks: "a"})
				}
				s.runFor(30 * time.Minute)
				s.within(0, "no command deletes the run", func() bool { return !destructiveCommand.MatchString(s.user.saidAbout(run)) })
				s.removeObstacles()
				s.expectUnharmed(run)
			})
		})
	}
}

// The commands for the runs that request an earlier lock spare the current runs, even if those request that lock too.
func TestAdvice_CommandsSpareRunsWithNewLock(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"b", "a,b"} {
		withScene(t, func(s *scene) {
			s.lock(spec{}, "a", "b")
			holder := s.local.start(request{kind: job, locks: "a,b", duration: 2 * time.Minute})
			cron := clone(s.local.createCronJob("cron", "a"))
			old := s.local.submitRuns(2, request{locks: "a", cronJob: cron})
			cron.Annotations[v1alpha1.LockAnnotation] = locks
			current := s.local.submitRuns(1, request{locks: locks, cronJob: must(s.local.update("user", cron, false)).(*batchv1.CronJob)})[0]
			s.runAdvisedCommands()
			s.expectUnharmed(holder, current)
			s.within(0, "the old runs are deleted", func() bool { return old[0].deleted && old[1].deleted })
		})
	}
}

// The command that removes a stuck holder spares its waiter, and a running Job in its namespace.
func TestAdvice_CommandsSpareOtherJobs(t *testing.T) {
	t.Parallel()
	for _, b := range stuckHolders {
		if !destructiveCommand.MatchString(string(b.remedy)) {
			continue
		}
		t.Run(b.name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				s := &scene{world: w}
				b.arrange(s)
				s.local.createLock("b", spec{})
				running := s.local.start(request{kind: job, locks: "b", duration: 15 * time.Minute})
				s.runFor(12 * time.Minute)
				s.runAdvisedCommands()
				s.expectUnharmed(running, s.blocked)
			})
		})
	}
}
