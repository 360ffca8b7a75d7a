package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// startup returns the request of a pod that takes this long to start under the lock a.
func startup(podName string, d time.Duration) request {
	return request{kind: claim, podName: podName, locks: "a", duration: d}
}

// queue submits a request, and lets the controller queue it.
func (c *cluster) queue(r request) *request {
	submitted := c.submit(r)
	c.world.runFor(2 * time.Second)
	return submitted
}

// The next pod starts within a second of its predecessor becoming Ready, on every kind of lock.
func TestStartup_EndsWhenReady(t *testing.T) {
	t.Parallel()
	for name, arrange := range map[string]func(*world, *request){
		"mutex": func(w *world, _ *request) { w.withLocks(spec{}, "a") },
		"hub":   func(w *world, _ *request) { w.withHubLock(spec{}) },
		"slots": func(w *world, _ *request) { w.withLocks(spec{Slots: []string{"a1"}}, "a") },
		"per key": func(w *world, r *request) {
			w.withLocks(spec{PerKey: true, Capacity: new(int32(1))}, "a")
			r.locks = "a.node"
		},
		"multi-lock": func(w *world, r *request) { w.withLocks(spec{}, "a", "b"); r.locks = "a,b" },
		"guest": func(w *world, r *request) {
			w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
			r.guest = true
		},
		"maxHold": func(w *world, _ *request) { w.withLocks(spec{MaxHoldSeconds: new(int32(10))}, "a") },
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				r := startup("web-0", time.Minute)
				arrange(w, &r)
				first := w.local.start(r)
				r.podName = "web-1"
				next := w.local.queue(r)
				w.within(2*time.Minute, "the first pod is Ready", first.ended)
				w.within(time.Second, "the next pod starts", next.started)
			})
		})
	}
}

// A pause and a cooldown delay the next pod, and a pod in a namespace that has left the scope still releases its lock.
func TestStartup_PauseCooldownAndScope(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MinHoldSeconds: 30, AllowedNamespaces: []string{guestNamespace}}, "a")
		w.local.start(request{kind: claim, podName: "web-0", locks: "a", guest: true, duration: 5 * time.Second})
		w.local.setScope(lockNamespace)
		next := w.local.submit(startup("web-1", time.Second))
		w.staysWaiting(29*time.Second, next)
		w.within(5*time.Second, "the cooldown ends", next.started)
		pause := w.local.pauseLock("a", time.Hour)
		last := w.local.submit(startup("web-2", time.Second))
		w.staysWaiting(2*time.Minute, last)
		must(w.local.delete("admin", pause))
		w.within(time.Second, "the last pod starts", last.started)
	})
}

// A restarted init container keeps its position, even after SIGTERM, and a restarted pod keeps its hold.
func TestStartup_InitContainerRestarts(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(startup("web-0", 2*time.Minute))
		second := w.local.queue(startup("web-1", time.Second))
		third := w.local.queue(startup("web-2", time.Second))
		holder.starting.reboot(10 * time.Second)
		second.starting.signal()
		second.starting.reboot(10 * time.Second)
		w.within(3*time.Minute, "the second pod starts", second.started)
		w.within(0, "the order and the token are kept", func() bool { return !third.started() && holder.runs[1].sharesHold(holder.runs[0]) })
	})
}

// The Ready status from before a reboot releases neither a new hold, nor the old one that the pod has taken over. The
// invariants check that the hold covers the second start.
func TestStartup_StaleReadyStatus(t *testing.T) {
	t.Parallel()
	for _, released := range []bool{true, false} {
		scenario(t, func(w *world) {
			w.withLocks(spec{}, "a")
			r := w.local.start(startup("web-0", 20*time.Second))
			if !released {
				w.extraDelay = func(*connection, client.Object) time.Duration { return 3 * time.Second } // the deletion arrives late
			}
			w.within(time.Minute, "the pod is Ready", r.ended)
			r.starting.reboot(time.Second)
			w.within(time.Minute, "it starts again", func() bool { return len(r.runs) == 2 })
			w.within(0, "the status is stale", func() bool { return r.starting.ready && r.runs[1].sharesHold(r.runs[0]) != released })
		})
	}
}

// A deleted pod leaves the queue at once, at any position. Its hold lasts until its containers have stopped.
func TestStartup_PodDeleted(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.setLimits(protocol.Limits{StoredQueue: 2})
		w.withLocks(spec{}, "a")
		holder := w.local.start(startup("holder", time.Hour))
		var waiters []*request
		for _, name := range []string{"p", "q", "r", "s", "t", "u", "v"} {
			waiters = append(waiters, w.local.queue(startup(name, time.Second)))
		}
		waiters[0].starting.remove(time.Minute, true) // no SIGTERM, as on a lost node
		waiters[6].starting.remove(time.Minute, false)
		w.within(time.Second, "both leave the queue", func() bool { return waiters[0].starting.claim() == nil && waiters[6].starting.claim() == nil })
		holder.starting.remove(2*time.Minute, false)
		w.staysWaiting(2*time.Minute, waiters[1])
		w.within(time.Second, "the next pod starts", waiters[1].started)
	})
}

// A pod that replaces another of the same name neither inherits its hold, nor ends it by becoming Ready. The hold of a
// pod that was deleted by force lasts for its grace period.
func TestStartup_PodReplaced(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		old := w.local.start(startup("db-0", time.Hour))
		old.starting.edit("user", func(p *corev1.Pod) { p.Spec.TerminationGracePeriodSeconds = new(int64(90)) })
		waiter := w.local.queue(startup("db-1", time.Second))
		old.starting.remove(90*time.Second, true)
		replacement := w.local.start(request{kind: claim, podName: "db-0", locks: "b"})
		w.staysWaiting(90*time.Second, waiter)
		w.within(0, "the replacement is Ready", replacement.ended)
		w.within(10*time.Second, "the waiter starts", waiter.started)

		w.within(time.Minute, "the waiter is Ready", waiter.ended)
		waiter.starting.reboot(0)
		w.within(time.Second, "it starts again", waiter.isRunning)
		waiter.starting.remove(20*time.Second, true)
		w.staysWaiting(20*time.Second, w.local.submit(startup("db-1", time.Second)))
	})
}

// describe and doctor name a pod that is never Ready, the reason, and the pods that it may depend on. The end time
// frees the lock.
func TestStartup_NeverReady(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		user := w.local.observe()
		holder := w.local.start(startup("db-0", time.Hour))
		waiter := w.local.queue(startup("db-1", time.Second))
		const why = "its pod db-0 is not Ready: containers with unready status: [main]; if it depends on a waiting pod (db-1)"
		w.runFor(30 * time.Second)
		report := user.inspector().Diagnose(w.ctx, must(user.inspector().Usage(w.ctx, w.local.lock("a"))))
		if text := report.WaitingFor[w.local.lock("a").Status.Holders[0].Owner]; !strings.Contains(text, why) || !strings.Contains(user.said(), why) {
			w.failf("describe says %q, and doctor:\n%s", text, user.said())
		}
		w.staysWaiting(startupEndTime-time.Minute, waiter)
		problems, _ := user.doctor()
		if !slices.ContainsFunc(problems, func(p diagnosis.Problem) bool { return p.Reason == diagnosis.HolderStuck }) {
			w.failf("doctor reports %v", problems)
		}
		w.end(holder.starting.work) // nothing stops it
		w.within(time.Minute, "the end time frees the lock", waiter.started)
	})
}

// A claim that names another namespace's pod lasts as long as one that names no pod, and causes no event.
func TestStartup_OtherTenantsPod(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a", "b", "c")
		user := w.local.observe()
		victim := w.local.start(request{kind: claim, podName: "secret", locks: "c", unprobed: true})
		w.runFor(time.Minute)
		known := len(user.events)
		var claims []*v1alpha1.LockClaim
		for i, podName := range []string{"secret", "absent"} {
			c := (&request{process: &process{name: podName}, locks: "ab"[i : i+1], guest: true}).asClaim()
			c.Annotations = map[string]string{v1alpha1.UntilReadyAnnotation: lockclaim.Startup{Pod: podName, UID: victim.starting.uid, Run: "run00001"}.String()}
			claims = append(claims, must(w.local.create("guest", c)).(*v1alpha1.LockClaim))
		}
		w.runFor(34 * time.Second)
		w.within(0, "both remain", func() bool { return latest(w.local, claims[0]) != nil && latest(w.local, claims[1]) != nil })
		w.runFor(2 * time.Second)
		w.within(0, "both are gone", func() bool { return len(w.local.list("LockClaim")) == 1 && len(user.events) == known })
		victim.starting.terminate() // it has no probe, so it has kept its own claim
	})
}

// A pod without a readiness probe keeps the lock although it is Ready. It gets one warning, and so does its lock unless that
// is in another namespace.
func TestStartup_NoReadinessProbe(t *testing.T) {
	t.Parallel()
	for guest, want := range map[bool]string{false: "Pod DistLock", true: "Pod"} {
		scenario(t, func(w *world) {
			s := &scene{world: w}
			s.lock(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
			w.local.complete(request{kind: claim, podName: "web-0", locks: "a", guest: guest, unprobed: true})
			var probed *request
			s.follow(remedy.AddReadinessProbe, func([]string) {
				probed = w.local.submit(request{kind: claim, podName: "web-1", locks: "a", guest: guest})
			})
			w.staysWaiting(startupEndTime-time.Minute, probed)
			w.within(2*time.Minute, "the next pod starts at the end time", probed.started)
			w.within(time.Minute, "the pod with a probe releases the lock", func() bool { return len(w.local.lock("a").Status.Holders) == 0 })
			var warned []string
			for _, e := range s.user.events {
				if e.Reason == events.NoReadinessProbe && strings.Contains(e.Message, "so it keeps DistLock") {
					warned = append(warned, e.InvolvedObject.Kind)
				}
			}
			if got := strings.Join(warned, " "); got != want {
				w.failf("warnings on %q, want %q", got, want)
			}
		})
	}
}

// A pod without a readiness probe releases the lock when it stops, and describe says why it has kept it.
func TestStartup_UnprobedPodStops(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		s := &scene{world: w}
		s.lock(spec{}, "a")
		unprobed := w.local.start(request{kind: claim, podName: "web-0", locks: "a", unprobed: true})
		next := w.local.submit(startup("web-1", time.Second))
		w.staysWaiting(6*time.Minute, next)
		if said := s.user.said(); !strings.Contains(said, "its pod web-0 has no readiness probe") {
			w.failf("nothing names the pod:\n%s", said)
		}
		unprobed.starting.terminate()
		w.within(5*time.Second, "the next pod starts", next.started)
	})
}

// A pod whose application has no probe still releases the lock if another container has one. The warning says so.
func TestStartup_OnlyOtherContainerIsProbed(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		s := &scene{world: w}
		s.lock(spec{}, "a")
		first := w.local.start(request{kind: claim, podName: "web-0", locks: "a", unprobed: true, duration: 10 * time.Second})
		first.starting.edit("user", func(stored *corev1.Pod) {
			stored.Spec.Containers = append(stored.Spec.Containers, corev1.Container{Name: "web", ReadinessProbe: &corev1.Probe{}})
		})
		w.within(30*time.Second, "the next pod starts", w.local.submit(startup("web-1", time.Second)).started)
		if said := s.user.said(); !strings.Contains(said, "so it released DistLock a") {
			w.failf("no warning:\n%s", said)
		}
	})
}

// A handover costs as many requests and new watches with 1,000 waiting pods as with 20. In between, there are none.
func TestStartup_RequestCount(t *testing.T) {
	t.Parallel()
	for _, waiting := range []int{20, 1000} {
		simulate(t, 0, func(w *world) {
			w.withLocks(spec{}, "a")
			holder := w.local.start(startup("holder", time.Hour))
			for i := range waiting {
				w.local.submit(startup(fmt.Sprint("web-", i), time.Hour))
			}
			w.runFor(time.Minute)
			w.expectRequests("idle", 0, 0)
			watches := w.local.podWatches
			w.end(holder.starting.work)
			holder.starting.report("run00001", true)
			w.expectRequests("handover", 4, 4)
			w.within(0, "the next pod starts", w.requests[1].started)
			if started := w.local.podWatches - watches; started != 2 || watches != 2*(1+v1alpha1.MaxQueue) {
				w.failf("two replicas had %d watches and started %d", watches, started)
			}
		})
	}
}

// Interrupting all waiting pods at once does not start a watch for each. Once deleted, they all leave the queue.
func TestStartup_ManyInterrupted(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(startup("holder", time.Hour))
		var waiters []*request
		for i := range 200 {
			waiters = append(waiters, w.local.submit(startup(fmt.Sprint("web-", i), time.Hour)))
		}
		w.runFor(time.Minute)
		for _, r := range waiters {
			r.starting.kill()
			r.starting.signal()
		}
		w.runFor(5 * time.Second)
		open := slices.DeleteFunc(slices.Clone(w.local.informers), func(i *informer) bool { return i.stopped == nil || i.stopped() })
		if len(open) > 2*(1+2*v1alpha1.MaxQueue) {
			w.failf("two replicas have %d watches", len(open))
		}
		for _, r := range waiters {
			r.starting.remove(time.Minute, false)
		}
		w.within(2*time.Second, "all leave the queue", func() bool { return len(w.local.list("LockClaim")) == 1 })
	})
}

// With many keys, the replicas watch little more than each key's holder and next waiter. Deleted pods that they did not
// watch still leave the queue before their turn.
func TestStartup_WatchesWithManyKeys(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		const keys, podsPerKey, optional = 30, 12, 128
		w.withLocks(spec{PerKey: true}, "a")
		for i := range keys * podsPerKey {
			r := startup(fmt.Sprint("web-", i), time.Hour)
			r.locks = fmt.Sprint("a.node", i/podsPerKey)
			w.local.submit(r)
			w.runFor(time.Second)
		}
		if w.local.podWatches > 2*(2*keys+optional) {
			w.failf("two replicas started %d watches", w.local.podWatches)
		}
		waiters := w.requests[len(w.requests)-podsPerKey+1:]
		for _, r := range waiters {
			r.starting.remove(time.Minute, true)
		}
		w.within(2*time.Second, "the last key's waiters leave", func() bool { return len(w.local.list("LockClaim")) == len(w.requests)-len(waiters) })
	})
}

// With more starting pods than optional watches, a deleted next waiter still leaves the queue, and a hold still ends when
// its pod is Ready.
func TestStartup_BeyondOptionalWatches(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		const optional = 128
		w.singleReplica = true
		w.withLocks(spec{Capacity: new(int32(optional / 4))}, "p0", "p1", "p2", "p3")
		for i := range optional {
			r := startup(fmt.Sprint("other-", i), time.Hour)
			r.locks = fmt.Sprint("p", i%4)
			w.local.submit(r)
		}
		w.local.createLock("a", spec{})
		w.runFor(10 * time.Second)
		w.local.start(startup("holder", 10*time.Second))
		deleted := w.local.queue(startup("deleted", time.Second))
		last := w.local.queue(startup("last", time.Second))
		deleted.starting.remove(time.Minute, true)
		w.within(15*time.Second, "the last pod starts", last.started)
	})
}
