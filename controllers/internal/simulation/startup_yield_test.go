package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// replicaOf returns the request of a new pod of a ReplicaSet, with --yield-on-failure. It starts within a minute.
func (w *world) replicaOf(replicaSet string) request {
	r := startup(fmt.Sprint(replicaSet, "-", len(w.requests)), time.Minute)
	r.replicaSet = replicaSet
	r.yields = true
	return r
}

// A failed pod yields to another revision, whose pods pass all of the failed revision's waiters, also from beyond the
// stored queue. Those waiters then continue in their order.
func TestStartupYield_OtherRevisionGoesFirst(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		waiters      int
		failsEarlier bool
		hub          bool
	}{
		"fails while the other waits":    {waiters: 2},
		"fails before the other arrives": {waiters: 2, failsEarlier: true},
		"long queue":                     {waiters: 40},
		"hub":                            {waiters: 2, hub: true},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				if c.hub {
					w.withHubLock(spec{})
				} else {
					w.withLocks(spec{}, "a")
				}
				holder := w.local.start(w.replicaOf("shop-bad"))
				bad := []*request{w.local.queue(w.replicaOf("shop-bad"))}
				for len(bad) < c.waiters {
					r := w.replicaOf("shop-bad")
					r.duration = time.Second
					bad = append(bad, w.local.submit(r))
				}
				w.runFor(2 * time.Second)
				if c.failsEarlier {
					holder.starting.crashLoop()
					w.staysWaiting(time.Minute, bad[0])
				}
				withoutFlag := w.replicaOf("shop-good")
				withoutFlag.yields = false
				good := w.local.queue(withoutFlag)
				if !c.failsEarlier {
					w.staysWaiting(10*time.Second, good)
					holder.starting.crashLoop()
				}
				w.within(5*time.Second, "the good pod starts", good.started)
				later := w.local.queue(w.replicaOf("shop-good"))
				w.within(70*time.Second, "a later good pod starts", later.started)
				w.within(0, "the bad pods are still waiting", func() bool { return !slices.ContainsFunc(bad, (*request).started) })
				w.within(70*time.Second, "the first of them gets its turn", bad[0].started)
			})
		})
	}
}

// The pods of an Argo Rollout have another label for their revision.
func TestStartupYield_ArgoRollout(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		canary := w.local.start(w.replicaOf("shop-bad"))
		nextCanary := w.local.queue(w.replicaOf("shop-bad"))
		stable := w.local.queue(w.replicaOf("shop-good"))
		for _, r := range []*request{canary, nextCanary, stable} {
			r.starting.edit("rollouts", func(stored *corev1.Pod) {
				stored.Labels = map[string]string{"rollouts-pod-template-hash": stored.Labels["pod-template-hash"]}
			})
		}
		canary.starting.crashLoop()
		w.within(5*time.Second, "the stable pod starts", stable.started)
	})
}

// An image or configuration error ends a hold after 30 seconds, although the kubelet's reason changes in between. Each
// replica then knows the failed revision, also the one that did not end the hold.
func TestStartupYield_LastingError(t *testing.T) {
	t.Parallel()
	for first, second := range map[string]string{"ErrImagePull": "ImagePullBackOff", "CreateContainerConfigError": "CreateContainerError"} {
		for crashed := range 2 {
			t.Run(fmt.Sprint(first, "/", crashed), func(t *testing.T) {
				scenario(t, func(w *world) {
					w.withLocks(spec{}, "a")
					holder := w.local.start(w.replicaOf("shop-bad"))
					bad := w.local.queue(w.replicaOf("shop-bad"))
					good := w.local.queue(w.replicaOf("shop-good"))
					later := w.local.queue(w.replicaOf("shop-good"))
					holder.starting.fail(first)
					w.staysWaiting(15*time.Second, good)
					holder.starting.reportWaiting(second)
					w.staysWaiting(14*time.Second, good)
					w.within(3*time.Second, "the good pod starts", good.started)
					w.runFor(2 * time.Second)
					w.crash(w.local.liveReplicas()[crashed].process)
					w.within(70*time.Second, "the later good pod starts", later.started)
					w.within(0, "the bad pod is still waiting", func() bool { return !bad.started() })
				})
			})
		}
	}
}

// Errors that the kubelet overcomes within 30 seconds don't add up. They end no hold, and move no waiter.
func TestStartupYield_TransientError(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(w.replicaOf("shop-new"))
		next := w.local.queue(w.replicaOf("shop-new"))
		other := w.local.queue(w.replicaOf("shop-old"))
		for range 2 {
			holder.starting.fail("ErrImagePull")
			w.staysWaiting(25*time.Second, other)
			holder.starting.reportWaiting("ContainerCreating")
		}
		w.staysWaiting(time.Minute, other)
		holder.starting.remove(time.Second, false)
		w.within(5*time.Second, "the next pod of the same revision starts", next.started)
	})
}

// No other waiter displaces a failed pod, and none causes requests while it waits.
func TestStartupYield_OnlyToOtherRevision(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
		holder := w.local.start(w.replicaOf("shop-bad"))
		guest := w.replicaOf("shop-good")
		guest.guest = true
		w.local.queue(guest)
		for _, replicaSet := range []string{"shop-bad", "cart-good", "unowned"} {
			w.local.queue(w.replicaOf(replicaSet))
		}
		w.local.queue(request{kind: claim, locks: "a"})
		w.local.queue(w.replicaOf("shop-good")).starting.remove(time.Minute, false)
		holder.starting.crashLoop()
		w.runFor(5 * time.Minute)
		w.expectRequests("idle", 0, 0)
		w.within(0, "the failed pod keeps its claim", func() bool { return holder.starting.claim() != nil })
	})
}

// If a pod of the good revision fails once too, the two revisions don't wait for each other.
func TestStartupYield_BothRevisionsFail(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(w.replicaOf("shop-good"))
		good := w.local.queue(w.replicaOf("shop-good"))
		bad := w.local.queue(w.replicaOf("shop-bad"))
		w.local.queue(w.replicaOf("shop-bad"))
		holder.starting.crashLoop()
		w.within(time.Second, "a bad pod starts", bad.started)
		bad.starting.crashLoop()
		w.within(time.Second, "the good pod starts", good.started)
	})
}

// A multi-lock holder yields all its locks.
func TestStartupYield_MultiLock(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		bad, good := w.replicaOf("shop-bad"), w.replicaOf("shop-good")
		bad.locks, good.locks = "a,b", "a,b"
		w.local.start(bad).starting.crashLoop()
		w.within(5*time.Second, "the good pod starts", w.local.submit(good).started)
	})
}

// Without the flag, a failed pod keeps the lock. describe and doctor report it, with a command that frees the lock.
func TestStartupYield_NotByDefault(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		s := &scene{world: w}
		s.lock(spec{}, "a")
		bad := w.replicaOf("shop-bad")
		bad.yields = false
		holder := w.local.start(bad)
		good := w.local.queue(w.replicaOf("shop-good"))
		holder.starting.crashLoop()
		w.staysWaiting(30*time.Second, good)
		byDoctor, _ := s.user.doctor()
		byDescribe := s.user.inspector().Diagnose(w.ctx, must(s.user.inspector().Usage(w.ctx, w.local.lock("a")))).Problems
		for _, problems := range [][]diagnosis.Problem{byDoctor, byDescribe} {
			if !strings.Contains(fmt.Sprint(problems), "CrashLoopBackOff. "+remedy.DeleteFailedPod.Text(lockNamespace, bad.podName)) {
				w.failf("the problems are %v", problems)
			}
		}
		s.follow(remedy.DeleteFailedPod, func([]string) { holder.starting.remove(time.Second, false) })
		w.within(5*time.Second, "the good pod starts", good.started)
	})
}

// A replica that has restarted knows of no failed revision. It does not compete with the other one for the stored queue.
func TestStartupYield_QuietAfterOneReplicaRestarts(t *testing.T) {
	t.Parallel()
	for restarted := range 2 {
		scenario(t, func(w *world) {
			w.withLocks(spec{}, "a")
			holder := w.local.start(w.replicaOf("shop-bad"))
			w.local.queue(w.replicaOf("shop-bad"))
			slow := w.replicaOf("shop-good")
			slow.duration = 2 * time.Minute
			first, second := w.local.queue(slow), w.local.queue(w.replicaOf("shop-good"))
			holder.starting.crashLoop()
			w.within(5*time.Second, "the first good pod starts", first.started)
			w.crash(w.local.liveReplicas()[restarted].process)
			w.local.startControllers()
			w.runFor(20 * time.Second)
			w.expectRequests("while that pod is starting", 0, 0)
			w.within(time.Minute, "the second good pod starts", second.started)
		})
	}
}

// A hub or an application hands the lock over without the controller, so the queue must be right in advance. Replicas
// that disagree about it still come to rest, and the good pod starts after at most one more failure.
func TestStartupYield_ReplicasStopDisagreeing(t *testing.T) {
	t.Parallel()
	for _, handsOver := range []string{"hub", "application"} {
		for restarted := range 2 {
			t.Run(fmt.Sprint(handsOver, "/", restarted), func(t *testing.T) {
				scenario(t, func(w *world) {
					slow := request{kind: program, locks: "a", leaseSeconds: 60}
					reads, writes := 0, 0
					if handsOver == "hub" {
						reads, writes = 36, 2 // the periodic requests to the hub
						w.withHubLock(spec{})
						slow = w.replicaOf("shop-good")
					} else {
						w.withLocks(spec{}, "a")
					}
					slow.duration = 200 * time.Second
					holder := w.local.start(w.replicaOf("shop-bad"))
					bad := w.local.queue(w.replicaOf("shop-bad"))
					next := w.local.queue(slow)
					good := w.local.queue(w.replicaOf("shop-good"))
					holder.starting.crashLoop()
					w.within(5*time.Second, "the next holder starts", next.started)
					w.runFor(20 * time.Second)
					w.expectRequests("before the restart", reads, writes)
					w.crash(w.local.liveReplicas()[restarted].process)
					w.local.startControllers()
					w.runFor(30 * time.Second)
					w.expectRequests("after the restart", reads, writes)
					w.within(time.Minute, "a pod starts", func() bool { return good.started() || bad.started() })
					if bad.started() {
						bad.starting.crashLoop()
					}
					w.within(5*time.Second, "the good pod starts", good.started)
				})
			})
		}
	}
}

// The error of a pod that is gone does not go on to count as a failure of its revision.
func TestStartupYield_ErrorEndsWithPod(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(w.replicaOf("shop-new"))
		next := w.local.queue(w.replicaOf("shop-new"))
		other := w.local.queue(w.replicaOf("shop-old"))
		holder.starting.fail("ErrImagePull")
		w.runFor(2 * time.Second)
		holder.starting.remove(time.Second, true)
		w.within(2*time.Minute, "a pod starts", func() bool { return next.started() || other.started() })
		w.within(0, "it is the next pod of the same revision", next.started)
	})
}

// A failed pod does not yield to a pod that cannot start. The pods of its own revision would then start concurrently.
func TestStartupYield_NotToPodThatCannotStart(t *testing.T) {
	t.Parallel()
	for name, disable := range map[string]func(*startingPod){
		"interrupted": func(p *startingPod) {
			p.kill()
			p.signal()
		},
		"terminated":  (*startingPod).terminate,
		"terminating": func(p *startingPod) { p.delete("user") },
		"replaced": func(p *startingPod) {
			p.edit("user", func(stored *corev1.Pod) { stored.UID = "replacement" })
		},
		"namespace removed": func(p *startingPod) {
			p.cluster.editSpec("a", func(s *spec) { s.AllowedNamespaces = nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				w.setLimits(protocol.Limits{StoredQueue: 1}) // so no watch removes the last waiter
				w.withLocks(spec{AllowedNamespaces: []string{guestNamespace}}, "a")
				podOf := func(replicaSet string) request {
					r := w.replicaOf(replicaSet)
					r.guest = name == "namespace removed"
					return r
				}
				holder := w.local.start(podOf("shop-bad"))
				w.local.queue(podOf("shop-bad"))
				disable(w.local.queue(podOf("shop-good")).starting)
				holder.starting.crashLoop()
				w.runFor(10 * time.Second)
				w.within(0, "the failed pod keeps its claim", func() bool { return holder.starting.claim() != nil })
			})
		})
	}
}

// The pods of a revision are no longer passed over once it has recovered, or once it has had no pod left.
func TestStartupYield_FailureIsForgotten(t *testing.T) {
	t.Parallel()
	t.Run("recovered", func(t *testing.T) {
		scenario(t, func(w *world) {
			w.withLocks(spec{}, "a")
			holder := w.local.start(w.replicaOf("shop-new"))
			w.local.queue(w.replicaOf("shop-new"))
			same := w.local.queue(w.replicaOf("shop-new"))
			holder.starting.crashLoop()
			w.runFor(time.Second)
			holder.starting.report("run00001", true)
			w.runFor(time.Second)
			w.expectStartBeforeOtherRevision(same)
		})
	})
	t.Run("no pod left", func(t *testing.T) {
		scenario(t, func(w *world) {
			w.withLocks(spec{}, "a")
			holder := w.local.start(w.replicaOf("shop-new"))
			holder.starting.crashLoop()
			w.runFor(time.Second)
			holder.starting.remove(time.Second, false)
			w.local.start(request{kind: claim, locks: "a", duration: 20 * time.Second})
			w.runFor(time.Second)
			w.expectStartBeforeOtherRevision(w.local.queue(w.replicaOf("shop-new")))
		})
	})
}

// A failed revision stays behind the good one, however often an application renews its hold in between.
func TestStartupYield_OutlastsRenewals(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		holder := w.local.start(w.replicaOf("shop-bad"))
		bad := w.local.queue(w.replicaOf("shop-bad"))
		w.local.queue(request{kind: program, locks: "a", duration: 3 * time.Minute})
		good := w.local.queue(w.replicaOf("shop-good"))
		holder.starting.crashLoop()
		w.within(5*time.Minute, "the good pod starts", good.started)
		w.within(0, "the bad pod is still waiting", func() bool { return !bad.started() })
	})
}

// expectStartBeforeOtherRevision queues a pod of the revision shop-old, and fails if that overtakes a waiter.
func (w *world) expectStartBeforeOtherRevision(waiter *request) {
	other := w.local.queue(w.replicaOf("shop-old"))
	w.within(3*time.Minute, "the later pod starts", other.started)
	w.within(0, "the earlier pod has started", waiter.started)
}
