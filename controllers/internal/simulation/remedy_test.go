package simulation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/plugintest"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/remedy/remedytest"
)

const (
	// neglect is how long a blockage lasts before a user looks at it. The first events have expired by then.
	neglect = eventTTL + 5*time.Minute
	// longWork outlasts neglect and the time that a remedy gets.
	longWork = neglect + 20*time.Minute
)

// scene is a simulation with a Job that is blocked.
type scene struct {
	*world
	user *observer
	// blocked must start once the remedy has been followed. holder is the first request of most scenes.
	blocked, holder *request
	undo            func() // removes the injected fault
}

func (s *scene) lock(lockSpec spec, names ...string) {
	s.withLocks(lockSpec, names...)
	s.user = s.local.observe()
}

func (s *scene) hubLock(lockSpec spec) {
	s.withHubLock(lockSpec)
	s.user = s.local.observe()
}

func (s *scene) block(r request) {
	r.kind = job
	s.blocked = s.local.submit(r)
}

// behind blocks a Job behind a holder of the new lock a.
func (s *scene) behind(holder request) {
	s.lock(spec{}, "a")
	holder.locks, holder.duration = "a", cmp.Or(holder.duration, longWork)
	s.holder = s.local.start(holder)
	s.runFor(3 * time.Second)
	s.block(request{locks: "a"})
}

// behindMissedPod blocks a Job behind a holder whose deleted pod the Job controller still expects.
func (s *scene) behindMissedPod(backoffLimit int32) {
	s.behind(request{kind: job, jobShape: jobShape{backoffLimit: backoffLimit}})
	s.holder.controller.missedPod = true
	s.holderPod().delete("user")
	s.runFor(time.Minute)
}

// recreate replaces the blocked Job.
func (s *scene) recreate(r request) {
	s.blocked.deleteJob(false)
	s.block(r)
}

func (s *scene) holderPod() *pod { return s.holder.controller.pods[0] }

func (s *scene) editHolderPod(edit func(*corev1.Pod)) { s.holderPod().edit("kubelet", edit) }

// named returns the object that the arguments of a kubectl command name.
func (s *scene) named(kind string, args []string) client.Object {
	o := s.local.store[kind][client.ObjectKey{Namespace: args[0], Name: args[1]}]
	if o == nil {
		panic("the remedy names no " + kind + ": " + strings.Join(args, "/"))
	}
	return o
}

func (s *scene) deleteJob(job client.Object) {
	i := slices.IndexFunc(s.requests, func(r *request) bool { return r.name == job.GetName() })
	s.requests[i].deleteJob(false)
}

// deleteWaitingRuns does what kubectl distlock revoke --waiting does. The lock may be missing.
func (s *scene) deleteWaitingRuns(args []string) {
	l := cmp.Or(s.local.lock(args[1]), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: args[0], Name: args[1]}})
	for _, run := range must(s.user.inspector().Usage(s.ctx, l)).WaitingRuns(args[2]) {
		s.deleteJob(run)
	}
}

// deleteBrokenRuns does what kubectl distlock revoke --same-spec does.
func (s *scene) deleteBrokenRuns(args []string) {
	holder := s.named("Job", []string{args[0], strings.TrimPrefix(args[2], "Job/")}).(*batchv1.Job)
	u := must(s.user.inspector().Usage(s.ctx, s.local.lock(args[1])))
	hold, _ := protocol.State{Status: u.Lock.Status}.Hold(protocol.JobOwner(holder.Name, holder.UID))
	_, underway, err := s.user.inspector().IsUnderway(s.ctx, u, hold)
	if err != nil || underway {
		return
	}
	for _, run := range u.WaitingRunsLike(holder) {
		s.deleteJob(run)
	}
	s.deleteJob(holder)
}

func (s *scene) deleteNamedPod(args []string) {
	s.holder.controller.podOf(s.named("Pod", args).(*corev1.Pod)).delete("user")
}

// strayClaim creates a claim on the new lock a whose creator has gone, and blocks a Job behind it.
func (s *scene) strayClaim(annotations map[string]string) *v1alpha1.LockClaim {
	s.lock(spec{}, "a")
	c := s.addClaim("stray", "a", annotations)
	s.block(request{locks: "a"})
	return c
}

func (s *scene) addClaim(name, locks string, annotations map[string]string) *v1alpha1.LockClaim {
	c := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: name, Annotations: annotations}}
	c.Spec.LockName = locks
	must(s.local.create("user", c))
	s.runFor(2 * time.Second)
	return latest(s.local, c)
}

func (s *scene) deleteNamedClaim(args []string) {
	must(s.local.delete("user", s.named("LockClaim", args)))
}

// addCronJob stores the owner of the scheduled requests.
func (s *scene) addCronJob() *batchv1.CronJob {
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: lockNamespace, Name: "cron", Annotations: map[string]string{v1alpha1.LockAnnotation: "a"}}}
	s.local.apply(change{object: cron})
	return cron
}

// rejecting rejects the writes to one kind.
type rejecting struct {
	client.Client
	kind string
}

func (c rejecting) Create(ctx context.Context, o client.Object, opts ...client.CreateOption) error {
	if kindOf(o) == c.kind {
		return errForbidden
	}
	return c.Client.Create(ctx, o, opts...)
}

func (c rejecting) Patch(ctx context.Context, o client.Object, p client.Patch, opts ...client.PatchOption) error {
	if kindOf(o) == c.kind {
		return errForbidden
	}
	return c.Client.Patch(ctx, o, p, opts...)
}

func (c rejecting) Status() client.SubResourceWriter {
	return rejectingStatus{c.Client.Status(), c.kind}
}

type rejectingStatus struct {
	client.SubResourceWriter
	kind string
}

func (c rejectingStatus) Update(ctx context.Context, o client.Object, opts ...client.SubResourceUpdateOption) error {
	if kindOf(o) == c.kind {
		return errForbidden
	}
	return c.SubResourceWriter.Update(ctx, o, opts...)
}

// reject makes a policy reject the controller's writes to one kind.
func (s *scene) reject(kind string) {
	for _, r := range s.local.replicas {
		r.options.Cluster.Client = rejecting{r.options.Cluster.Client, kind}
	}
	s.undo = func() {
		for _, r := range s.local.replicas {
			r.options.Cluster.Client = r.options.Cluster.Client.(rejecting).Client
		}
	}
}

func undo(s *scene, _ []string) { s.undo() }

// follow carries out a remedy, which the product must have given.
func (s *scene) follow(r remedy.Remedy, carryOut func(args []string)) {
	said := s.user.said()
	args, found := remedytest.Find(r, said)
	if !found {
		s.failf("the remedy %q is not in:\n%s", r, said)
		return
	}
	carryOut(args)
}

// blockage is one way in which a Job is blocked.
type blockage struct {
	name    string
	arrange func(s *scene)
	// cause is what describe says about one of the Job's locks.
	cause diagnosis.Cause
	// finding is the reason in doctor, whose text has detail.
	finding, detail string
	// unwritable is set if the controller can't store a reason in the Job.
	unwritable bool
	remedy     remedy.Remedy
	// carryOut follows the remedy. It is nil if waiting is enough.
	carryOut func(s *scene, args []string)
}

var ordinaryWaits = []blockage{{
	name: "held", cause: diagnosis.CauseHeld, finding: "LongWait", detail: "held by Job/j0", remedy: remedy.DescribeJob,
	arrange: func(s *scene) { s.behind(request{kind: job}) },
}, {
	name: "behind an earlier waiter", cause: diagnosis.CauseQueued, finding: "LongWait", remedy: remedy.DescribeLock,
	arrange: func(s *scene) {
		s.lock(spec{Capacity: new(int32(2))}, "a")
		s.local.start(request{kind: job, locks: "a", duration: longWork})
		s.local.submit(request{kind: job, locks: "a", mode: v1alpha1.Exclusive})
		s.runFor(2 * time.Second)
		s.block(request{locks: "a"})
	},
}, {
	name: "cooldown", cause: diagnosis.CauseCooldown, finding: "LongWait", detail: "cooldown", remedy: remedy.DescribeLock,
	arrange: func(s *scene) {
		s.lock(spec{MinHoldSeconds: int32(longWork.Seconds())}, "a")
		s.local.complete(request{kind: job, locks: "a"})
		s.block(request{locks: "a"})
		s.after(longWork+time.Minute, nil, func() { s.local.editSpec("a", func(l *spec) { l.MinHoldSeconds = 0 }) })
	},
}, {
	name: "one of several locks is held", cause: diagnosis.CauseHeld, finding: "LongWait", remedy: remedy.DescribeJob,
	arrange: func(s *scene) {
		s.lock(spec{}, "a", "b")
		s.local.start(request{kind: job, locks: "b", duration: longWork})
		s.block(request{locks: "a,b"})
	},
}, {
	name: "same run-once work", cause: diagnosis.CauseHeld, finding: "LongWait", remedy: remedy.DescribeJob,
	arrange: func(s *scene) {
		s.lock(spec{Remember: 2}, "a")
		s.local.start(request{kind: job, locks: "a", once: "w", duration: longWork, jobShape: jobShape{failures: 1}})
		s.block(request{locks: "a", once: "w"})
	},
}, {
	name: "held at the hub", cause: diagnosis.CauseHub, finding: "LongWait", detail: "hub", remedy: remedy.DescribeJob,
	arrange: func(s *scene) {
		s.hubLock(spec{})
		s.hub.start(request{kind: claim, locks: "a", duration: longWork})
		s.block(request{locks: "a"})
	},
}, {
	name: "paused", cause: diagnosis.CausePaused, finding: "LockPaused", remedy: remedy.Resume,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		s.local.pauseLock("a", 0)
		s.runFor(time.Second)
		s.block(request{locks: "a"})
	},
	carryOut: func(s *scene, _ []string) {
		s.follow("kubectl distlock resume -n %s %s --id %s", func(args []string) {
			must(s.local.delete("admin", s.local.store["LockClaim"][lockKey(protocol.PauseName(args[1], args[2]))]))
		})
	},
}}

var missingLocks = []blockage{{
	name: "no lock", cause: diagnosis.CauseMissing, finding: diagnosis.LockNotFound, remedy: remedy.CreateLock,
	arrange: func(s *scene) {
		s.lock(spec{})
		s.block(request{locks: "a"})
	},
	carryOut: func(s *scene, _ []string) { s.local.createLock("a", spec{}) },
}, {
	name: "no parent", cause: diagnosis.CauseMissing, finding: diagnosis.LockNotFound, remedy: remedy.CreateParent,
	arrange: func(s *scene) {
		s.lock(spec{})
		s.block(request{locks: "a.1"})
	},
	carryOut: func(s *scene, args []string) { s.local.createLock(args[0], spec{PerKey: true}) },
}, {
	name: "one of several locks is missing", cause: diagnosis.CauseMissing, finding: diagnosis.LockNotFound, remedy: remedy.RecreateJob,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		s.block(request{locks: "a,b,c"})
	},
	carryOut: func(s *scene, _ []string) { s.recreate(request{locks: "a"}) },
}, {
	name: "misspelled", cause: diagnosis.CauseMissing, finding: diagnosis.LockNotFound, detail: "recreate the Job", remedy: remedy.CorrectName,
	arrange: func(s *scene) {
		s.lock(spec{}, "ledger")
		s.local.start(request{kind: job, locks: "ledger", duration: neglect + time.Minute})
		s.block(request{locks: "legder"})
	},
	carryOut: func(s *scene, args []string) { s.recreate(request{locks: args[0]}) },
}, {
	name: "parent without keys", cause: diagnosis.CauseMissing, finding: diagnosis.LockNotFound, remedy: remedy.SetPerKey,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		s.block(request{locks: "a.1"})
	},
	carryOut: func(s *scene, args []string) { s.local.editSpec(args[0], func(l *spec) { l.PerKey = true }) },
}, {
	name: "key with a dot", cause: diagnosis.CauseMissing, finding: diagnosis.LockNotFound, remedy: remedy.UseKeyName,
	arrange: func(s *scene) {
		s.lock(spec{PerKey: true}, "a")
		s.block(request{locks: "a.eu.1"})
	},
	carryOut: func(s *scene, args []string) { s.recreate(request{locks: args[2]}) },
}, {
	name: "hub parent without keys", cause: diagnosis.CauseMissing, finding: diagnosis.LockNotFound, remedy: remedy.SetPerKeyAtHub,
	arrange: func(s *scene) {
		s.hubLock(spec{})
		s.block(request{locks: "a.1"})
	},
	carryOut: func(s *scene, args []string) {
		for _, c := range s.clusters() {
			c.editSpec(args[0], func(l *spec) { l.PerKey = true })
		}
	},
}, {
	name: "named slot", cause: diagnosis.CauseMissing, finding: diagnosis.LockNotFound, remedy: remedy.RequestPool,
	arrange: func(s *scene) {
		s.lock(spec{Slots: []string{"a1", "a2"}}, "a")
		s.local.start(request{kind: job, locks: "a", duration: longWork})
		s.block(request{locks: "a.a2"})
	},
	carryOut: func(s *scene, args []string) {
		if strings.Contains(s.user.said(), "perKey") {
			s.failf("perKey would give two Jobs the same slot:\n%s", s.user.said())
		}
		s.recreate(request{locks: args[0]})
	},
}, {
	name: "namespace omitted", cause: diagnosis.CauseMissing, finding: diagnosis.LockNotFound, remedy: remedy.UseOtherNamespace,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		s.block(request{locks: "a", guest: true})
		s.blocked.editJob(func(j *batchv1.Job) { j.Annotations[v1alpha1.LockAnnotation] = "a" })
	},
	carryOut: func(s *scene, args []string) {
		_, name := protocol.SplitLock(args[0], "")
		s.local.editSpec(name, func(l *spec) { l.AllowedNamespaces = []string{guestNamespace} })
		s.recreate(request{locks: name, guest: true})
	},
}, {
	name: "namespace outside the scope", cause: diagnosis.CauseMissing, finding: diagnosis.LockNotFound, remedy: remedy.CheckHiddenLock,
	arrange: func(s *scene) {
		s.lock(spec{})
		s.local.setScope(guestNamespace)
		s.block(request{locks: "a", guest: true})
	},
	carryOut: func(s *scene, _ []string) {
		s.local.setScope(guestNamespace, lockNamespace)
		s.local.createLock("a", spec{AllowedNamespaces: []string{guestNamespace}})
	},
}, {
	name: "key rejected", cause: diagnosis.CauseKeyNotCreated, finding: diagnosis.KeyNotCreated, remedy: remedy.AllowKey, carryOut: undo,
	arrange: func(s *scene) {
		s.lock(spec{PerKey: true}, "a")
		s.reject("DistLock")
		s.block(request{locks: "a.1"})
	},
}}

var rejectedRequests = []blockage{{
	name: "too many permits", cause: diagnosis.CauseRejected, finding: diagnosis.RequestRejected, detail: "raise spec.capacity", remedy: remedy.AddPermits,
	arrange: func(s *scene) {
		s.lock(spec{Capacity: new(int32(1))}, "a")
		s.block(request{locks: "a", permits: 2})
	},
	carryOut: func(s *scene, _ []string) { s.local.editSpec("a", func(l *spec) { l.Capacity = new(int32(2)) }) },
}, {
	name: "no run-once records", cause: diagnosis.CauseRejected, finding: diagnosis.RequestRejected, remedy: remedy.SetRemember,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		s.block(request{locks: "a", once: "w"})
	},
	carryOut: func(s *scene, _ []string) { s.local.editSpec("a", func(l *spec) { l.Remember = 2 }) },
}, {
	name: "namespace not allowed", cause: diagnosis.CauseRejected, finding: diagnosis.RequestRejected, remedy: remedy.AllowNamespace,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		s.block(request{locks: "a", guest: true})
	},
	carryOut: func(s *scene, args []string) { s.local.editSpec("a", func(l *spec) { l.AllowedNamespaces = args }) },
}, {
	name: "key of a parent that does not allow the namespace", cause: diagnosis.CauseRejected, finding: diagnosis.RequestRejected, remedy: remedy.AllowNamespace,
	arrange: func(s *scene) {
		s.lock(spec{PerKey: true}, "a")
		s.block(request{locks: "a.1", guest: true})
	},
	carryOut: func(s *scene, args []string) { s.local.editSpec("a", func(l *spec) { l.AllowedNamespaces = args }) },
}, {
	name: "hub lock among several", cause: diagnosis.CauseRejected, finding: diagnosis.RequestRejected, remedy: remedy.RecreateRequest,
	arrange: func(s *scene) {
		s.hubLock(spec{})
		s.local.createLock("b", spec{})
		s.block(request{locks: "a,b"})
	},
	carryOut: func(s *scene, _ []string) { s.recreate(request{locks: "a"}) },
}}

var brokenLocks = []blockage{{
	name: "being deleted", cause: diagnosis.CauseDeleted, finding: diagnosis.LockDeleted, remedy: remedy.RemoveLockFinalizers,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		l := clone(s.local.lock("a"))
		l.DeletionTimestamp = new(metav1.Now())
		must(s.local.update("admin", l, false))
		s.runFor(time.Second)
		s.block(request{locks: "a"})
	},
	carryOut: recreateLock,
}, {
	name: "no token left", cause: diagnosis.CauseNoToken, finding: diagnosis.TokensExhausted, remedy: remedy.RecreateLock,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		s.local.raise("a", v1alpha1.MaxToken)
		s.block(request{locks: "a"})
	},
	carryOut: recreateLock,
}, {
	name: "status rejected", cause: diagnosis.CauseFree, finding: diagnosis.WriteRejected, unwritable: true, remedy: remedy.ExemptController, carryOut: undo,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		s.reject("DistLock")
		s.block(request{locks: "a"})
	},
}, {
	name: "start rejected", cause: diagnosis.CauseGranted, finding: diagnosis.HolderStuck, unwritable: true, remedy: remedy.AllowJobUpdate, carryOut: undo,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		s.reject("Job")
		s.block(request{locks: "a"})
	},
}, {
	name: "controller down", cause: diagnosis.CauseFree, finding: diagnosis.ControllerStalled, unwritable: true, remedy: remedy.CheckController,
	arrange: func(s *scene) {
		s.lock(spec{}, "a")
		s.local.crashControllers()
		s.block(request{locks: "a"})
	},
	carryOut: restartControllers,
}, {
	name: "controller down and lease expired", cause: diagnosis.CauseHeld, finding: diagnosis.ControllerStalled, unwritable: true, remedy: remedy.CheckController,
	arrange: func(s *scene) {
		s.behind(request{kind: program})
		s.runFor(time.Second)
		s.crash(s.holder.process)
		s.local.crashControllers()
	},
	carryOut: restartControllers,
}, {
	name: "maximum hold", cause: "", finding: diagnosis.MaxHoldExceeded, detail: "maxHoldSeconds (500)", remedy: remedy.RaiseMaxHold,
	arrange: func(s *scene) {
		s.lock(spec{MaxHoldSeconds: new(int32(500)), MaxHoldPolicy: v1alpha1.MaxHoldRequeue}, "a")
		s.block(request{locks: "a", duration: 10 * time.Minute, jobShape: jobShape{backoffLimit: 100}})
	},
	carryOut: func(s *scene, _ []string) {
		if !strings.Contains(s.user.said(), "because it has reached spec.maxHoldSeconds") {
			s.failf("no event names the limit:\n%s", s.user.said())
		}
		s.local.editSpec("a", func(l *spec) { l.MaxHoldSeconds = new(int32(700)) })
		s.within(11*time.Minute, "the Job succeeds", func() bool { return s.blocked.outcome == succeeded })
	},
}}

func recreateLock(s *scene, _ []string) {
	must(s.local.delete("admin", s.local.lock("a")))
	s.local.createLock("a", spec{})
}

func restartControllers(s *scene, _ []string) { s.local.startControllers() }

var brokenHubs = []blockage{{
	name: "hub unreachable", cause: diagnosis.CauseHubUnavailable, finding: diagnosis.HubUnavailable, remedy: remedy.CheckHub,
	arrange: func(s *scene) {
		s.hubLock(spec{})
		s.partition(neglect + time.Minute)
		s.block(request{locks: "a"})
	},
	carryOut: func(s *scene, _ []string) {
		s.user = s.hub.observe()
		s.follow(remedy.CheckMember, func([]string) { s.runFor(time.Minute) }) // the connection returns
	},
}, {
	name: "hub's controller down", cause: diagnosis.CauseHubUnavailable, finding: diagnosis.HubUnavailable, detail: "has not responded", remedy: remedy.CheckHub,
	arrange: func(s *scene) {
		s.hubLock(spec{})
		s.hub.crashControllers()
		s.block(request{locks: "a"})
	},
	carryOut: func(s *scene, _ []string) { s.hub.startControllers() },
}, {
	name: "hub does not allow the member", cause: diagnosis.CauseHubRejected, finding: diagnosis.HubRejected, remedy: remedy.FixAtHub,
	arrange: func(s *scene) {
		s.hubLock(spec{})
		s.hub.editSpec("a", func(l *spec) { l.AllowedNamespaces = nil })
		s.block(request{locks: "a"})
	},
	carryOut: func(s *scene, _ []string) {
		s.hub.editSpec("a", func(l *spec) { l.AllowedNamespaces = []string{memberNamespace} })
	},
}, {
	name: "too many permits at the hub", cause: diagnosis.CauseHubRejected, finding: diagnosis.HubRejected, detail: "permits", remedy: remedy.FixAtHub,
	arrange: func(s *scene) {
		s.hubLock(spec{Slots: []string{"a1"}})
		s.block(request{locks: "a", permits: 2})
	},
	carryOut: func(s *scene, _ []string) { s.recreate(request{locks: "a"}) },
}, {
	name: "hub's tokens too low", cause: diagnosis.CauseHubRejected, finding: diagnosis.HubRejected, detail: "raise --to 900000 -n app a", remedy: remedy.FixAtHub,
	arrange: func(s *scene) {
		s.hubLock(spec{})
		s.local.raise("a", memberToken)
		s.block(request{locks: "a"})
	},
	carryOut: func(s *scene, _ []string) { s.hub.raise("a", memberToken) },
}}

func unschedulable(p *corev1.Pod) {
	p.Status.Phase = corev1.PodPending
	p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: "Unschedulable"}}
}

var stuckHolders = []blockage{{
	name: "pod can't run", detail: "Unschedulable", remedy: remedy.DeleteJob,
	arrange: func(s *scene) {
		s.behind(request{kind: job})
		s.editHolderPod(unschedulable)
	},
	carryOut: func(s *scene, args []string) { s.deleteJob(s.named("Job", args)) },
}, {
	name: "backlog of a broken CronJob", detail: "Unschedulable", remedy: remedy.DeleteBrokenRuns,
	arrange: func(s *scene) {
		s.behind(request{kind: job, scheduled: true})
		s.editHolderPod(unschedulable)
		for range 3 {
			s.local.submit(request{kind: job, locks: "a", scheduled: true, ahead: 60, duration: longWork})
		}
	},
	carryOut: (*scene).deleteBrokenRuns,
}, {
	name: "pod keeps starting", detail: "still starting", remedy: remedy.CheckStartingPod,
	arrange: func(s *scene) {
		s.behind(request{kind: job})
		s.editHolderPod(func(p *corev1.Pod) { p.Status.Phase = corev1.PodPending })
	},
	carryOut: (*scene).deleteNamedPod,
}, {
	name: "sidecar keeps running", detail: "has exited", remedy: remedy.StopSidecar,
	arrange: func(s *scene) {
		s.behind(request{kind: job})
		s.editHolderPod(func(p *corev1.Pod) {
			sidecar := corev1.ContainerStatus{Name: "proxy", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}
			p.Status.ContainerStatuses = append(exitedWith(0), sidecar)
		})
	},
	carryOut: func(s *scene, _ []string) { s.holderPod().delete("user") },
}, {
	name: "orphaned pod", detail: "left its pod", remedy: remedy.DeletePod,
	arrange: func(s *scene) {
		s.behind(request{kind: job})
		s.holder.deleteJob(true)
	},
	carryOut: (*scene).deleteNamedPod,
}, {
	name: "pod does not terminate", detail: "has not terminated", remedy: remedy.CheckTerminatingPod,
	arrange: func(s *scene) {
		s.behind(request{kind: job})
		s.undo, s.holderPod().onDelete = s.holderPod().onDelete, nil // the kubelet hangs
		s.holder.deleteJob(false)
	},
	carryOut: undo,
}, {
	name: "lost node", detail: "on node n1", remedy: remedy.RecoverLostNode,
	arrange: func(s *scene) {
		s.behind(request{kind: job, jobShape: jobShape{backoffLimit: 1}})
		s.undo, s.holderPod().onDelete = s.holderPod().onDelete, nil
		s.editHolderPod(func(p *corev1.Pod) { p.Spec.NodeName = "n1" })
		s.holderPod().delete("kube")
	},
	carryOut: func(s *scene, _ []string) {
		s.local.revoke("a")
		s.runFor(5 * time.Second)
		s.undo()
		s.within(time.Minute, "the waiter starts", s.blocked.started)
		s.holder.deleteJob(false)
	},
}, {
	name: "failure is not recorded", detail: "has not failed it", remedy: remedy.DeleteStalledJob,
	arrange:  func(s *scene) { s.behindMissedPod(0) },
	carryOut: func(s *scene, args []string) { s.deleteJob(s.named("Job", args)) },
}, {
	name: "suspension is not recorded", detail: "has not acknowledged", remedy: remedy.CheckJobController,
	arrange: func(s *scene) {
		s.behindMissedPod(6)
		s.local.revoke("a")
	},
	carryOut: func(s *scene, _ []string) { s.holder.deleteJob(false) }, // as the cited page advises
}, {
	name: "revoked claim", detail: "was revoked", remedy: remedy.DeleteStoppedClaim, carryOut: (*scene).deleteNamedClaim,
	arrange: func(s *scene) {
		s.strayClaim(nil)
		s.local.revoke("a")
	},
}, {
	name: "reservation outlasts its end", detail: "end time", remedy: remedy.DeleteEndedClaim, carryOut: (*scene).deleteNamedClaim,
	arrange: func(s *scene) {
		s.denyDeletions = true
		s.strayClaim(map[string]string{v1alpha1.HoldForAnnotation: "10m"})
	},
}, {
	name: "claim with a finalizer", detail: "finalizers", remedy: remedy.RemoveClaimFinalizer,
	arrange: func(s *scene) {
		c := clone(s.strayClaim(nil))
		c.DeletionTimestamp = new(metav1.Now())
		must(s.local.update("user", c, false))
	},
	carryOut: func(s *scene, _ []string) { s.deleteNamedClaim([]string{lockNamespace, "stray"}) },
}}

// A pipeline holds b and waits for a, which the Job has collected while it waits for b.
var deadlock = blockage{
	name: "deadlock with a partial hold", cause: diagnosis.CauseHeld, finding: diagnosis.WaitCycle, remedy: remedy.BreakDeadlock,
	arrange: func(s *scene) {
		s.lock(spec{}, "a", "b")
		s.local.start(request{kind: job, locks: "a", duration: 10 * time.Minute})
		outer := s.addClaim("outer", "b", nil)
		s.block(request{locks: "a,b"})
		s.within(11*time.Minute, "the Job collects a", func() bool {
			_, holds := protocol.State{Status: s.local.lock("a").Status}.Hold(protocol.JobOwner(s.blocked.name, s.blocked.object.GetUID()))
			return holds
		})
		s.addClaim("inner", "a", map[string]string{v1alpha1.HoldingAnnotation: fmt.Sprintf("b=%d=", outer.Status.FencingToken)})
	},
	carryOut: func(s *scene, _ []string) {
		s.deleteNamedClaim([]string{lockNamespace, "inner"})
		s.deleteNamedClaim([]string{lockNamespace, "outer"})
	},
}

// After more than an hour, describe, doctor and the Job itself name the cause of each blockage. Following the remedy
// lets the Job run, with all invariants checked.
func TestDiagnosis_EachBlockageAndItsRemedy(t *testing.T) {
	t.Parallel()
	all := slices.Concat(ordinaryWaits, missingLocks, rejectedRequests, brokenLocks, brokenHubs, []blockage{deadlock})
	for _, b := range stuckHolders {
		b.cause, b.finding = diagnosis.CauseHeld, diagnosis.HolderStuck
		all = append(all, b)
	}
	for _, b := range all {
		t.Run(b.name, func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				s := &scene{world: w}
				b.arrange(s)
				w.runFor(neglect)
				b.checkDiagnosis(s)
				limit := longWork
				s.follow(b.remedy, func(args []string) {
					if b.carryOut != nil {
						limit = 3 * time.Minute
						b.carryOut(s, args)
					}
				})
				w.within(limit, "the Job starts", s.blocked.started)
				w.settle()
				if problems, _ := s.user.doctor(); len(problems) > 0 {
					w.failf("doctor still reports %v", problems)
				}
			})
		})
	}
}

func (b blockage) checkDiagnosis(s *scene) {
	problems, warnings := s.user.doctor()
	namesCause := func(p diagnosis.Problem) bool { return p.Reason == b.finding && strings.Contains(p.String(), b.detail) }
	isOrdinary := b.finding == "LongWait" || b.finding == "LockPaused"
	explanation := s.user.describe(s.blocked)
	stored := diagnosis.WaitReasonOf(s.blocked.storedJob())
	switch {
	case isOrdinary && (len(problems)+len(explanation.Problems) > 0 || !slices.ContainsFunc(warnings, namesCause)):
		s.failf("want only the warning %s, but doctor reports %v and warns of %v", b.finding, problems, warnings)
	case !isOrdinary && !slices.ContainsFunc(problems, namesCause):
		s.failf("want %s with %q, but doctor reports %v", b.finding, b.detail, problems)
	case !isOrdinary && !slices.ContainsFunc(explanation.Problems, namesCause):
		s.failf("want %s with %q, but describe reports %v", b.finding, b.detail, explanation.Problems)
	case b.cause == "": // the Job is not waiting
	case !slices.ContainsFunc(explanation.Locks, func(l plugintest.LockExplanation) bool { return l.Cause == b.cause }):
		s.failf("want the cause %s, but describe says %+v", b.cause, explanation.Locks)
	case !b.unwritable && (stored.Cause == "" || stored.Cause.NeedsIntervention() != b.cause.NeedsIntervention()):
		s.failf("want the cause %s, but the Job has %q", b.cause, stored)
	}
}

// withScene runs a scripted test of a remedy.
func withScene(t *testing.T, script func(s *scene)) {
	t.Helper()
	scenario(t, func(w *world) { script(&scene{world: w}) })
}

// expectInCronJob checks that doctor and describe cronjob/cron report a finding.
func (s *scene) expectInCronJob(cron *batchv1.CronJob, reason string) {
	described := must(s.user.inspector().ExplainWorkload(s.ctx, cron)).Problems
	if !s.user.reports(reason) || !slices.ContainsFunc(described, func(p diagnosis.Problem) bool { return p.Reason == reason }) {
		s.failf("want %s, but describe reports %v, and the rest is:\n%s", reason, described, s.user.said())
	}
}

// Runs that keep ending without having run are reported, and the remedy lets the next one run.
func TestDiagnosis_RunsKeepEnding(t *testing.T) {
	t.Parallel()
	arrange := func(s *scene, run request, reason string) {
		s.lock(spec{}, "a")
		cron := s.addCronJob()
		s.local.start(request{kind: claim, locks: "a", duration: 5 * time.Minute})
		for range 3 {
			s.block(run)
			s.blocked.deleted = run.skip // by the controller, and not because it was superseded
			s.runFor(time.Minute)
		}
		s.expectInCronJob(cron, reason)
	}
	withScene(t, func(s *scene) {
		arrange(s, request{locks: "a", scheduled: true, skip: true}, diagnosis.RunsSkipped)
		s.follow(remedy.StopSkipping, func([]string) { s.block(request{locks: "a", scheduled: true}) })
		s.within(3*time.Minute, "the next run starts", s.blocked.started)
	})
	withScene(t, func(s *scene) {
		arrange(s, request{locks: "a", scheduled: true, timeout: 20}, diagnosis.RunFailed)
		s.follow(remedy.RaiseLimit, func([]string) { s.block(request{locks: "a", scheduled: true, timeout: 600}) })
		s.within(3*time.Minute, "the next run starts", s.blocked.started)
	})
}

// A run that a cooldown has skipped is explained by that cooldown, and by the time that is left of it.
func TestDiagnosis_RunSkippedInCooldown(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{MinHoldSeconds: 1800}, "a")
		cron := s.addCronJob()
		s.local.start(request{kind: job, locks: "a", duration: time.Second})
		s.runFor(9*time.Minute + 30*time.Second)
		s.block(request{locks: "a", scheduled: true, skip: true})
		s.blocked.deleted = true // by the controller
		s.runFor(time.Minute)
		s.expectInCronJob(cron, diagnosis.RunsSkipped)
		said := s.user.said()
		if !strings.Contains(said, "was in cooldown. Its current cooldown ends in 19m") || strings.Contains(said, v1alpha1.IfHeldAnnotation) {
			s.failf("want the cooldown, and no advice about if-held, in:\n%s", said)
		}
		s.follow(remedy.ShortenCooldown, func(args []string) { s.local.editSpec(args[1], func(l *spec) { l.MinHoldSeconds = 0 }) })
		s.runFor(5 * time.Second)
		s.block(request{locks: "a", scheduled: true, skip: true})
		s.within(time.Minute, "the next run starts", s.blocked.started)
	})
}

// A run from before its CronJob changed its lock is reported until it is deleted.
func TestDiagnosis_RunPredatesLock(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{}, "a", "b")
		old := s.local.start(request{kind: job, locks: "b", scheduled: true, duration: 30 * time.Minute})
		s.expectInCronJob(s.addCronJob(), diagnosis.RunWithoutLock)
		s.follow(remedy.DeleteRunWithoutLock, func(args []string) { s.deleteJob(s.named("Job", args)) })
		s.within(time.Minute, "the old run ends", old.ended)
		s.within(0, "doctor is content", func() bool { return !s.user.reports(diagnosis.RunWithoutLock) })
	})
}

// The runs that wait for a misspelled lock are reported once after their CronJob is corrected, with one command.
func TestDiagnosis_BacklogOfCorrectedCronJob(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{}, "a")
		s.block(request{locks: "typo", scheduled: true})
		s.runFor(time.Minute)
		s.expectInCronJob(s.addCronJob(), diagnosis.RunWithoutLock)
		s.follow(remedy.DeleteBacklogAtOtherLock, s.deleteWaitingRuns)
		s.runFor(5 * time.Second)
		s.within(0, "doctor is content", func() bool { return !s.user.reports(diagnosis.RunWithoutLock) })
	})
}

// Parallel pods that share a slot get a warning. With its remedy, there is a slot for each.
func TestDiagnosis_PodsShareSlot(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{Slots: []string{"a1", "a2", "a3"}}, "a")
		parallel := request{locks: "a", duration: 30 * time.Minute, jobShape: jobShape{parallelism: 3, completions: 3}}
		s.block(parallel)
		s.runFor(5 * time.Second)
		if said := s.user.said(); strings.Count(said, diagnosis.SlotShared+": ") != 2 {
			s.failf("want a finding and an event, but got:\n%s", said)
		}
		s.follow(remedy.RequestSlots, func(args []string) {
			parallel.permits = int32(must(strconv.ParseInt(args[0], 10, 32)))
			s.recreate(parallel)
		})
		s.within(2*time.Minute, "three pods have three slots", func() bool { return len(s.blocked.runs) == 3 && len(s.blocked.runs[0].slots) == 3 })
		s.within(0, "doctor is content", func() bool { return !s.user.reports(diagnosis.SlotShared) })
	})
}

// Permits without a capacity are pointed out. With a capacity, two such Jobs run together.
func TestDiagnosis_PermitsWithoutCapacity(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{}, "a")
		s.local.complete(request{kind: job, locks: "a", permits: 2})
		s.follow(remedy.SetCapacity, func([]string) { s.local.editSpec("a", func(l *spec) { l.Capacity = new(int32(4)) }) })
		for range 2 {
			s.local.start(request{kind: job, locks: "a", permits: 2, duration: time.Minute})
		}
	})
}

// Revoking what a waiting multi-lock claim has collected frees that lock, so the user is not told to delete the claim.
func TestRevoke_PartialHoldNeedsNoRemedy(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.lock(spec{}, "a", "b")
		s.local.start(request{kind: job, locks: "a", duration: 10 * time.Minute})
		s.addClaim("outer", "b", nil)
		both := s.addClaim("both", "a,b", nil)
		collected := func() v1alpha1.Hold {
			h, _ := protocol.State{Status: s.local.lock("a").Status}.Hold(protocol.ClaimOwner(both.UID))
			return h
		}
		s.within(11*time.Minute, "the claim collects a", func() bool { return collected().FencingToken != 0 })
		revoked, u := collected(), must(s.user.inspector().UsageWithPods(s.ctx, s.local.lock("a")))
		s.local.revoke("a")
		if said := s.user.inspector().ForecastRevocation(s.ctx, u, revoked, false); said.Remedy != "" {
			s.failf("revoke says %q", said.Remedy)
		}
		s.within(time.Minute, "the hold ends", func() bool { return collected().FencingToken != revoked.FencingToken })
		s.deleteNamedClaim([]string{lockNamespace, "outer"})
		s.within(time.Minute, "the claim is granted", func() bool { return latest(s.local, both).Status.FencingToken != 0 })
		s.deleteNamedClaim([]string{lockNamespace, "both"})
	})
}

// A Job that can't finish is described, and the next one starts without an intervention.
func TestDiagnosis_PodUpdatesRejected(t *testing.T) {
	t.Parallel()
	withScene(t, func(s *scene) {
		s.behind(request{kind: job, duration: 5 * time.Second, jobShape: jobShape{failures: 1}})
		s.holder.controller.blockedUntil = s.now + time.Hour
		s.runFor(30 * time.Second)
		s.expectOnlyDescribed(batchv1.JobTrackingFinalizer)
		s.within(time.Minute, "the waiter starts", s.blocked.started)
		s.holder.controller.blockedUntil = 0
	})
}
