package simulation

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

var (
	steadyBatch = flag.Int("steady-batch", 20, "number of Jobs or claims beside a steady application")
	steadySeeds = flag.Uint64("steady-seeds", 1, "number of schedules for each scene beside a steady application")
)

// The durations of a steady application's holds.
const (
	shortWork = 20 * time.Millisecond
	// longerWork is for several busy locks. A multi-lock request needs a moment in which none of them issues a token, which
	// can take minutes with shortWork.
	longerWork = 200 * time.Millisecond
)

// steadyApplication acquires and releases a lock again and again by direct writes, with the lulls of the Go client.
type steadyApplication struct {
	cluster     *cluster
	lock        string
	work        time.Duration // under each hold
	streakBegan time.Duration // of its writes without a lull
	turns       int
}

func (a *steadyApplication) run() {
	for {
		owner := fmt.Sprintf("application-%s-%d", a.lock, a.turns)
		granted := a.write(func(s protocol.State) (protocol.State, error) {
			return s.Acquire(protocol.NewWaiter(s.Spec, owner, nil, nil, new(int32(15)), nil), time.Now())
		})
		if !granted {
			continue
		}
		token := a.cluster.lock(a.lock).Status.FencingToken
		a.cluster.world.sleep(a.work)
		a.write(func(s protocol.State) (protocol.State, error) { return s.Release(owner, token, 0, time.Now()) })
		a.turns++
	}
}

// write stores a transition after the time that a request takes. It reports false if the lock does not allow it.
func (a *steadyApplication) write(transition func(protocol.State) (protocol.State, error)) bool {
	w := a.cluster.world
	took := 22*time.Millisecond + w.randomDuration(25*time.Millisecond)
	if w.now-a.streakBegan > time.Second {
		w.sleep(min(4*took, protocol.MaxLull))
		a.streakBegan = w.now
	}
	w.sleep(took)
	lock := clone(a.cluster.lock(a.lock))
	next, err := transition(must(protocol.StateOf(lock)))
	if err != nil {
		return false
	}
	lock.Status = next.Status
	must(a.cluster.update("client", lock, true))
	return true
}

// steadyScene is a world in which a batch of Jobs or claims shares a lock with a steady application. Each request of a
// replica takes at least 10 ms, so a live read for each of them outlasts the application's lull.
type steadyScene struct{ *world }

// withSemaphores creates locks with room for the batch and the application.
func (s steadyScene) withSemaphores(settings spec, names ...string) {
	settings.Capacity = new(int32(*steadyBatch + 10))
	s.withLocks(settings, names...)
}

func (s steadyScene) submitBatch(r request) (batch []*request) {
	for range *steadyBatch {
		batch = append(batch, s.local.submit(r))
	}
	return batch
}

// startBatch returns when the work of the whole batch has started.
func (s steadyScene) startBatch(r request) []*request {
	batch := s.submitBatch(r)
	s.within(time.Minute, "the batch has started", each(batch, (*request).started))
	return batch
}

// startApplication returns when an application is using a lock.
func (s steadyScene) startApplication(c *cluster, lock string) {
	s.startApplicationWith(c, lock, shortWork)
}

func (s steadyScene) startApplicationWith(c *cluster, lock string, work time.Duration) {
	application := &steadyApplication{cluster: c, lock: lock, work: work, streakBegan: s.now}
	s.spawn(nil, application.run)
	s.within(2*time.Second, "the application has had several turns", func() bool { return application.turns >= 3 })
}

// expectSoon fails unless a condition becomes true within some seconds after the time at which it is due. A pod can take
// ten of those to terminate.
func (s steadyScene) expectSoon(due time.Duration, what string, condition func() bool) {
	s.within(due+18*time.Second, what, condition)
}

// expectRelease expects the end of the holds that a lock has now.
func (s steadyScene) expectRelease(due time.Duration, c *cluster, lock string) {
	last := c.lock(lock).Status.FencingToken
	s.expectSoon(due, "the holds end", func() bool {
		return !slices.ContainsFunc(c.lock(lock).Status.Holders, func(h v1alpha1.Hold) bool { return h.FencingToken <= last })
	})
}

// expectPause pauses the lock a, and expects its status to show that.
func (s steadyScene) expectPause() {
	pause := s.local.pauseLock("a", 0)
	s.expectSoon(0, "the pause is stored", func() bool { return s.isListed(pause) })
}

// isListed reports whether a Job or claim holds the lock a, or is in its stored queue.
func (s steadyScene) isListed(requester client.Object) bool {
	return slices.ContainsFunc(protocol.RefsIn(s.local.lock("a").Status), func(ref *v1alpha1.ObjectRef) bool { return ref.UID == requester.GetUID() })
}

// revoke revokes the holds of Jobs on the lock a. The Jobs fail if there is a reason.
func (s steadyScene) revoke(jobs []*request, failReason string) {
	s.local.editStatus("a", func(state protocol.State) protocol.State {
		for _, r := range jobs {
			owner := protocol.JobOwner(r.object.GetName(), r.object.GetUID())
			state = must(state.Revoke(owner, time.Now()))
			if failReason != "" {
				state = state.FailJob(owner, failReason)
			}
		}
		return state
	})
}

// removeHoldsOfJobs edits the status of the lock a, so that its Jobs are running without a hold.
func (s steadyScene) removeHoldsOfJobs() {
	for _, work := range s.runs {
		work.lostLock = true
	}
	s.local.editStatus("a", func(state protocol.State) protocol.State {
		state.Status.Holders = slices.DeleteFunc(state.Status.Holders, func(h v1alpha1.Hold) bool { return protocol.IsJob(h.Ref) })
		state.Status.Pinned = nil
		return state
	})
}

// orphanPods deletes Jobs without their pods, and waits until their grace periods have ended.
func (s steadyScene) orphanPods(jobs []*request) {
	for _, r := range jobs {
		r.deleteJob(true)
	}
	s.runFor(protocol.PodCreationGrace + 10*time.Second)
}

// each returns the condition that something is true of every request.
func each(requests []*request, isTrue func(*request) bool) func() bool {
	return func() bool { return !slices.ContainsFunc(requests, func(r *request) bool { return !isTrue(r) }) }
}

func hasStoppedOnce(r *request) bool { return r.runs[0].until <= r.cluster.world.now }

// playSteadyScenes runs each scene as a subtest.
func playSteadyScenes(t *testing.T, scenes map[string]func(steadyScene)) {
	t.Helper()
	for name, scene := range scenes {
		t.Run(name, func(t *testing.T) {
			for seed := range *steadySeeds {
				simulate(t, seed, func(w *world) {
					w.slowWrites = true
					w.extraDelay = func(*connection, client.Object) time.Duration { return 10 * time.Millisecond }
					scene(steadyScene{w})
				})
			}
		})
	}
}

// The holds of a batch that has ended are released, although an application keeps writing the lock.
func TestSteadyApplication_Release(t *testing.T) {
	t.Parallel()
	scenes := map[string]func(steadyScene){
		"deleted Jobs": func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			batch := s.startBatch(request{kind: job, locks: "a", duration: time.Hour})
			s.startApplication(s.local, "a")
			for _, r := range batch {
				r.deleteJob(false)
			}
			s.expectRelease(protocol.ShortPodCreationGrace, s.local, "a")
		},
		"ended sessions": func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			var batch []*request
			for i := range *steadyBatch {
				session := fmt.Sprint("session-", i)
				s.local.createLock(session, spec{})
				batch = append(batch, s.local.start(request{kind: program, locks: "a", session: session, leaseSeconds: 15, duration: time.Hour}))
			}
			s.startApplication(s.local, "a")
			for _, r := range batch {
				s.crash(r.process)
			}
			s.expectRelease(15*time.Second, s.local, "a")
		},
	}
	for _, kind := range boundKinds {
		scenes["finished "+string(kind)+"s"] = func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			s.startBatch(request{kind: kind, locks: "a", duration: 5 * time.Second})
			s.startApplication(s.local, "a")
			s.expectRelease(5*time.Second, s.local, "a")
		}
		scenes["finished "+string(kind)+"s on a key"] = func(s steadyScene) {
			s.withSemaphores(spec{PerKey: true}, "a")
			s.startBatch(request{kind: kind, locks: "a.key", duration: 5 * time.Second})
			s.startApplication(s.local, "a.key")
			s.expectRelease(5*time.Second, s.local, "a.key")
			s.expectSoon(0, "the next request starts", s.local.submit(request{kind: kind, locks: "a.key"}).started)
		}
		scenes["finished "+string(kind)+"s of a hub's member"] = func(s steadyScene) {
			s.withHubLock(spec{Capacity: new(int32(*steadyBatch + 10))})
			s.startBatch(request{kind: kind, locks: "a", duration: 5 * time.Second})
			s.startApplication(s.hub, "a")
			s.expectRelease(5*time.Second, s.hub, "a")
			s.expectSoon(0, "the next request starts", s.local.submit(request{kind: kind, locks: "a"}).started)
		}
	}
	playSteadyScenes(t, scenes)
}

// Revocations and pauses take effect, although an application keeps writing the lock.
func TestSteadyApplication_Administration(t *testing.T) {
	t.Parallel()
	playSteadyScenes(t, map[string]func(steadyScene){
		"revoke": func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			batch := s.startBatch(request{kind: job, locks: "a", duration: time.Hour, jobShape: jobShape{backoffLimit: 3}})
			s.startApplication(s.local, "a")
			s.revoke(batch, "")
			s.expectRelease(0, s.local, "a")
		},
		"revoke and fail": func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			batch := s.startBatch(request{kind: job, locks: "a", duration: time.Hour})
			s.startApplication(s.local, "a")
			s.revoke(batch, v1alpha1.ReasonRevoked)
			s.expectRelease(0, s.local, "a")
		},
		"revoke and fail beside orphaned pods": func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			hung := s.local.start(request{kind: job, locks: "a", duration: time.Hour})
			batch := s.startBatch(request{kind: job, locks: "a", duration: time.Hour})
			s.startApplication(s.local, "a")
			s.orphanPods(batch)
			s.revoke([]*request{hung}, v1alpha1.ReasonRevoked)
			s.expectSoon(0, "the Job stops", func() bool { return !hung.isRunning() })
		},
		"pause beside orphaned pods": func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			batch := s.startBatch(request{kind: job, locks: "a", duration: time.Hour})
			s.startApplication(s.local, "a")
			s.orphanPods(batch)
			s.expectPause()
		},
		"pause of a mutex after deleted waiters": func(s steadyScene) {
			s.withLocks(spec{}, "a")
			s.local.start(request{kind: job, locks: "a", duration: 10 * time.Second})
			batch := s.submitBatch(request{kind: job, locks: "a"})
			s.runFor(5 * time.Second)
			for _, r := range batch {
				r.deleteJob(false)
			}
			s.runFor(7 * time.Second)
			s.startApplication(s.local, "a")
			s.expectPause()
		},
	})
}

// Time limits take effect, although an application keeps writing the lock.
func TestSteadyApplication_Limits(t *testing.T) {
	t.Parallel()
	playSteadyScenes(t, map[string]func(steadyScene){
		"maxHoldSeconds": func(s steadyScene) {
			s.withSemaphores(spec{MaxHoldSeconds: new(int32(5))}, "a")
			s.startBatch(request{kind: job, locks: "a", duration: time.Hour})
			s.startApplication(s.local, "a")
			s.expectRelease(5*time.Second, s.local, "a")
		},
		"startTimeoutSeconds": func(s steadyScene) {
			s.withSemaphores(spec{StartTimeoutSeconds: new(int32(30))}, "a")
			s.submitBatch(request{kind: job, locks: "a", obstacle: badImage})
			s.runFor(10 * time.Second)
			s.startApplication(s.local, "a")
			s.runFor(30 * time.Second)
			s.local.submit(request{kind: job, locks: "a", permits: 15})
			s.expectRelease(0, s.local, "a")
		},
		"wait-timeout": func(s steadyScene) {
			s.withSemaphores(spec{}, "a", "b")
			s.local.start(request{kind: job, locks: "b", mode: v1alpha1.Exclusive, duration: time.Hour})
			batch := s.submitBatch(request{kind: job, locks: "a,b", timeout: 5})
			s.startApplication(s.local, "a")
			s.expectSoon(5*time.Second, "the Jobs time out", each(batch, (*request).ended))
		},
		"if-held": func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			s.local.start(request{kind: job, locks: "a", duration: time.Hour})
			s.startApplication(s.local, "a")
			batch := s.submitBatch(request{kind: job, locks: "a", mode: v1alpha1.Exclusive, skip: true})
			s.expectSoon(0, "the Jobs are skipped", each(batch, (*request).ended))
		},
		"outdated runs": func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			cron := s.local.startSchedule("cron", request{locks: "a", permits: 200}, 0, time.Hour)
			batch := s.submitBatch(cron.next)
			s.runFor(protocol.RepairDelay - 5*time.Second)
			s.startApplication(s.local, "a")
			cron.apply(request{locks: "a"})
			s.expectSoon(5*time.Second, "the runs fail", each(batch, (*request).ended))
		},
	})
}

// Jobs that have lost their holds are stopped or block the lock, although an application keeps writing it.
func TestSteadyApplication_JobsWithoutHold(t *testing.T) {
	t.Parallel()
	playSteadyScenes(t, map[string]func(steadyScene){
		"running": func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			batch := s.startBatch(request{kind: job, locks: "a", duration: time.Hour, jobShape: jobShape{backoffLimit: 3}})
			s.startApplication(s.local, "a")
			s.removeHoldsOfJobs()
			s.expectSoon(0, "the Jobs stop", each(batch, hasStoppedOnce))
		},
		"deleted without their pods": func(s steadyScene) {
			s.withSemaphores(spec{}, "a")
			batch := s.startBatch(request{kind: job, locks: "a", duration: time.Hour})
			s.startApplication(s.local, "a")
			s.orphanPods(batch)
			s.removeHoldsOfJobs()
			s.expectSoon(0, "the pods block the lock", func() bool { return s.isListed(batch[0].object) })
		},
	})
}

// A Job gets its locks, although applications keep writing some of them.
func TestSteadyApplication_Grant(t *testing.T) {
	t.Parallel()
	scenes := map[string]func(steadyScene){
		"mutex": func(s steadyScene) {
			s.withLocks(spec{}, "a")
			s.startApplication(s.local, "a")
			s.expectSoon(0, "the Job starts", s.local.submit(request{kind: job, locks: "a"}).started)
		},
		"batch on two locks": func(s steadyScene) {
			s.withSemaphores(spec{}, "a", "b")
			s.startApplication(s.local, "b")
			batch := s.submitBatch(request{kind: job, locks: "a,b", duration: time.Hour})
			s.expectSoon(time.Duration(len(batch))*time.Second, "the Jobs start one after another", each(batch, (*request).started))
		},
	}
	for _, c := range []struct {
		locks, busy string
		work        time.Duration
	}{
		{locks: "a,b", busy: "b", work: shortWork},
		{locks: "a,b,c", busy: "c", work: shortWork},
		{locks: "a,b,c", busy: "a,b,c", work: longerWork},
		{locks: "a,b,c,d", busy: "d", work: shortWork},
		{locks: "a,b,c,d,e", busy: "e", work: shortWork},
		{locks: "a,b,c,d,e,f,g,h", busy: "a", work: shortWork},
		{locks: "a,b,c,d,e,f,g,h", busy: "h", work: shortWork},
		{locks: "a,b,c,d,e,f,g,h", busy: "f,g,h", work: longerWork},
	} {
		scenes[c.busy+" of "+c.locks] = func(s steadyScene) {
			s.withSemaphores(spec{}, strings.Split(c.locks, ",")...)
			for lock := range strings.SplitSeq(c.busy, ",") {
				s.startApplicationWith(s.local, lock, c.work)
			}
			s.expectSoon(0, "the Job starts", s.local.submit(request{kind: job, locks: c.locks}).started)
		}
	}
	playSteadyScenes(t, scenes)
}
