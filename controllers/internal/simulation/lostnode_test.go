package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// loseNode deletes a pod with a grace period while its kubelet is unreachable. It returns a function that brings the node back.
func (p *pod) loseNode(grace time.Duration) (restore func()) {
	p.cluster.world.logf("the node of %s is lost", p.stored.Name)
	p.edit("kube", func(stored *corev1.Pod) { stored.Spec.NodeName = "n1" })
	p.edit("kube", func(stored *corev1.Pod) { stored.DeletionTimestamp = new(metav1.NewTime(time.Now().Add(grace))) })
	return p.onDelete
}

// isOverdue reports whether a pod on a lost node should have terminated by now.
func (p *pod) isOverdue() bool {
	return p.mayRun() && p.stored.Spec.NodeName != "" && time.Since(p.stored.DeletionTimestamp.Time) >= diagnosis.Grace
}

func (c *cluster) reportsOverduePod(lock string) bool {
	return c.scrape()[fmt.Sprintf(`distlock_lock_problem{lock=%q,namespace=%q,reason=%q}`, lock, lockNamespace, metrics.PodNotTerminated)] == 1
}

// hasHeldUpEvent reports whether an object has an event LockHeldUp that contains a text.
func (o *observer) hasHeldUpEvent(name, text string) bool {
	return slices.ContainsFunc(o.events, func(e corev1.Event) bool {
		return e.Reason == events.Blocked && e.InvolvedObject.Name == name && strings.Contains(e.Message, text)
	})
}

// The events, the metrics and the plugin report a pod on a lost node once it has outlasted its grace period, and no sooner.
func TestLostNode_ReportedAfterGracePeriod(t *testing.T) {
	t.Parallel()
	const grace = 20 * time.Minute
	for name, c := range map[string]struct {
		spec  spec
		hub   bool
		shape jobShape
		guest bool
	}{
		"one pod":             {},
		"other pods are fine": {shape: jobShape{parallelism: 3, completions: 3}},
		"guest":               {spec: spec{AllowedNamespaces: []string{guestNamespace}}, guest: true},
		"hub lock":            {hub: true},
	} {
		t.Run(name, func(t *testing.T) {
			withScene(t, func(s *scene) {
				if c.hub {
					s.hubLock(c.spec)
				} else {
					s.lock(c.spec, "a")
				}
				s.holder = s.local.start(request{kind: job, locks: "a", duration: 1000 * time.Hour, jobShape: c.shape, guest: c.guest})
				s.block(request{locks: "a"})
				s.runFor(time.Minute)
				restore := s.holderPod().loseNode(grace)
				s.runFor(grace)
				if said := alarm.FindString(s.user.said()); said != "" || s.local.reportsOverduePod("a") {
					s.failf("the pod is within its grace period, but is reported: %q", said)
				}

				s.runFor(diagnosis.Grace + 2*time.Second)
				const detail = "on node n1 has not terminated within its grace period"
				usage := must(s.user.inspector().UsageWithPods(s.ctx, s.local.lock("a")))
				for source, reports := range map[string]bool{
					"the lock's event":      s.user.hasHeldUpEvent("a", detail),
					"the waiter's event":    s.user.hasHeldUpEvent(s.blocked.name, detail),
					"distlock_lock_problem": s.local.reportsOverduePod("a"),
					"distlock_waiting_for":  s.local.scrape()[`distlock_waiting_for{lock="a",namespace="app",reason="pods"}`] == 1,
					"doctor":                s.user.reports(diagnosis.HolderStuck),
					"the lock's state":      usage.Summary(time.Now()).State == diagnosis.Stuck,
				} {
					if !reports {
						s.failf("%s does not report the pod", source)
					}
				}

				restore()
				s.within(30*time.Second, "the problem ends", func() bool { return !s.local.reportsOverduePod("a") })
			})
		})
	}
}

// A pod on a lost node is a problem even if no request is waiting, as for a lock's only CronJob with concurrencyPolicy Forbid.
func TestLostNode_WithoutWaiter(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{}, "a")
		s.holder = s.local.start(request{kind: job, locks: "a", duration: 30 * time.Minute})
		const grace = 5 * time.Minute
		restore := s.holderPod().loseNode(grace)
		s.runFor(grace)
		if s.local.reportsOverduePod("a") {
			s.failf("the pod is within its grace period, but is reported")
		}
		s.within(diagnosis.Grace+2*time.Second, "the problem begins", func() bool { return s.local.reportsOverduePod("a") })
		if !s.user.reports(diagnosis.HolderStuck) {
			s.failf("doctor does not explain the alert:\n%s", s.user.said())
		}
		restore()
		s.within(30*time.Second, "the problem ends", func() bool { return !s.local.reportsOverduePod("a") })
	})
}

// A pod that is within its grace period does not hide an overdue pod of the same revoked Job.
func TestLostNode_OtherPodIsStillTerminating(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		s := &scene{world: w}
		s.behind(request{kind: job, duration: 1000 * time.Hour, jobShape: jobShape{parallelism: 2, completions: 2, backoffLimit: 2}})
		s.holder.controller.pods[0].loseNode(time.Hour)
		s.holder.controller.pods[1].loseNode(30 * time.Second)
		s.local.revoke("a")
		s.runFor(time.Minute)
		if !s.user.reports(diagnosis.HolderStuck) || !s.local.reportsOverduePod("a") {
			s.failf("doctor or the metrics do not report the overdue pod:\n%s", s.user.said())
		}
	})
}

// The alert about a lost node lasts through a revocation and a new leader, and ends when the pod has terminated.
func TestLostNode_Alert_Slow(t *testing.T) {
	t.Parallel()
	r := &recording{interval: 30 * time.Second}
	withScene(t, func(s *scene) {
		s.behind(request{kind: job, duration: 30 * time.Minute, jobShape: withRetry})
		restore := s.holderPod().loseNode(30 * time.Second)
		r.record(s.world, 9*time.Minute)
		s.local.revoke("a")
		s.local.crashControllers()
		s.local.startControllers()
		r.record(s.world, 3*time.Minute)
		restore()
		r.record(s.world, 3*time.Minute)
		s.within(0, "the waiter has started", s.blocked.started)
	})
	firing := []alert{problemAlert("a", string(metrics.PodNotTerminated))}
	r.expectAlerts(t, map[time.Duration][]alert{7 * time.Minute: nil, 9 * time.Minute: firing, 12 * time.Minute: firing, 15 * time.Minute: nil})
}

// In random workloads that lose nodes, the metric reports exactly the locks whose holder has an overdue pod. If that
// blocks a waiter, the lock has an event, and doctor reports it.
func TestRandomSchedules_LostNodes(t *testing.T) {
	t.Parallel()
	reached := map[string]int{"running Job": 0, "revoked Job": 0, "deleted Job": 0, "multi-lock Job": 0, "within grace period": 0, "no waiter": 0}
	for _, seed := range diagnosisSeeds() {
		simulate(t, seed, func(w *world) {
			g := newGenerator(w)
			g.enabled = g.enabled.Intersection(healthyFeatures.Clone().Insert("multi-pod", "indexed", "sidecar"))
			if w.chance(0.3) {
				g.enabled.Insert("multi-lock")
				g.frequent = g.frequent.Clone().Insert("multi-lock")
			}
			g.kinds = append(g.kinds, job, job, job)
			g.endless = true
			w.strictOrder = false
			seen := map[string]bool{}
			observedSchedule(w, g, func(o *observer) {
				for range 3 {
					w.after(20*time.Second+w.randomDuration(time.Minute), nil, func() { g.loseRandomNode(o.cluster) })
				}
				w.monitor(func() string { return o.misreportedNode(seen) }, 10*time.Second, 15*time.Second)
			})
			for name := range seen {
				reached[name]++
			}
		})
	}
	checkReached(t, reached)
}

// loseRandomNode loses the node of a running pod. An administrator may then revoke or delete its Job, and the node may return.
func (g *generator) loseRandomNode(c *cluster) {
	w := g.world
	running := slices.DeleteFunc(slices.Clone(w.requests), func(r *request) bool { return r.kind != job || r.cluster != c || !r.isRunning() })
	if len(running) == 0 {
		return
	}
	r := pick(w, running...)
	p := pick(w, r.controller.pods...)
	if !p.mayRun() || p.stored.DeletionTimestamp != nil {
		return
	}
	restore := p.loseNode(pick(w, time.Second, 30*time.Second, 2*time.Minute))
	w.after(w.randomDuration(2*time.Minute), nil, pick(w, restore, func() { g.revokeLockOf(r) }, func() { r.deleteJob(false) }))
}

// misreportedNode describes a lock whose reports disagree with its holders' pods, or returns "". It adds the cases to seen.
func (o *observer) misreportedNode(seen map[string]bool) string {
	c := o.cluster
	for _, object := range c.list("DistLock") {
		l := object.(*v1alpha1.DistLock)
		holder := c.holderWithOverduePod(l, seen)
		isRequested := slices.ContainsFunc(c.world.requests, func(r *request) bool { return r != holder && r.uses(l.Name) && !r.ended() })
		switch reported := c.reportsOverduePod(l.Name); {
		case reported && holder == nil:
			return l.Name + " is reported without an overdue pod"
		case holder == nil:
		case !reported:
			return l.Name + " has an overdue pod, but no problem in the metrics"
		case !isRequested:
			seen["no waiter"] = true
		case len(l.Status.Queue) == 0: // its other requests are holders, or are waiting for other locks
		case !o.hasHeldUpEvent(l.Name, ""):
			return l.Name + " is blocked by an overdue pod, but has no event"
		case !o.reports(diagnosis.HolderStuck):
			return l.Name + " is blocked by an overdue pod, which doctor does not report"
		case holder.deleted:
			seen["deleted Job"] = true
		case holder.wasRevoked():
			seen["revoked Job"] = true
		case protocol.IsMultiLock(holder.locks):
			seen["multi-lock Job"] = true
		default:
			seen["running Job"] = true
		}
	}
	return ""
}

// holderWithOverduePod returns a Job that holds a lock and has an overdue pod, or nil.
func (c *cluster) holderWithOverduePod(l *v1alpha1.DistLock, seen map[string]bool) *request {
	isTerminating := func(p *pod) bool { return p.mayRun() && p.stored.Spec.NodeName != "" }
	for _, r := range c.world.requests {
		isItsHold := func(h v1alpha1.Hold) bool { return protocol.IsJob(h.Ref) && h.Ref.Name == r.name }
		switch {
		case r.kind != job || r.cluster != c || !slices.ContainsFunc(l.Status.Holders, isItsHold):
		case slices.ContainsFunc(r.controller.pods, (*pod).isOverdue):
			return r
		case slices.ContainsFunc(r.controller.pods, isTerminating):
			seen["within grace period"] = true
		}
	}
	return nil
}
