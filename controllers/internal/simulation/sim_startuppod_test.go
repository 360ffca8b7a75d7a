package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// startupEndTime is the end time of every startup claim. No random schedule needs it.
const startupEndTime = 20 * time.Minute

// startingPod is a pod whose init container runs acquire --until-ready, together with its kubelet. The work of its
// request is the time from the start of the application until it is Ready.
type startingPod struct {
	pod
	request *request
	boots   int  // it invalidates the processes of earlier runs
	work    *run // the latest
	ready   bool // as the kubelet has last reported
}

// createPod creates the pod of a startup request, and starts its init container.
func (r *request) createPod() {
	c := r.cluster
	stored := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: r.asClaim().Namespace, Name: r.podName}}
	stored.Spec.Containers = []corev1.Container{{Name: "main"}}
	if r.yields {
		stored.Spec.InitContainers = []corev1.Container{{Command: []string{"--yield-on-failure"}}}
	}
	if !r.unprobed {
		stored.Spec.Containers[0].ReadinessProbe = &corev1.Probe{}
	}
	if _, hash, owned := strings.Cut(r.replicaSet, "-"); owned {
		stored.Labels = map[string]string{"pod-template-hash": hash}
		stored.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: r.replicaSet, Controller: new(true)}}
	}
	stored = must(c.create(r.name, stored)).(*corev1.Pod)
	r.starting = &startingPod{pod: pod{cluster: c, uid: stored.UID, stored: stored}, request: r}
	r.starting.boot()
}

func (p *startingPod) claim() *v1alpha1.LockClaim { return latest(p.cluster, p.request.asClaim()) }

// boot runs the init container, which takes over the pod's claim or creates one.
func (p *startingPod) boot() {
	c, r := p.cluster, p.request
	p.boots++
	boot, run := p.boots, fmt.Sprintf("run%05d", p.boots)
	annotations := map[string]string{
		v1alpha1.HoldForAnnotation:    lockclaim.HoldForValue(startupEndTime),
		v1alpha1.UntilReadyAnnotation: lockclaim.Startup{Pod: r.podName, UID: p.uid, Run: run}.String(),
	}
	if r.yields {
		annotations[v1alpha1.YieldOnFailureAnnotation] = "true"
	}
	if earlier := p.claim(); earlier != nil {
		earlier = clone(earlier)
		earlier.Annotations = annotations
		must(c.update(r.name, earlier, false))
	} else {
		created := r.asClaim()
		created.Annotations = annotations
		r.object = must(c.create(r.name, created))
	}
	r.outcome = ""
	c.world.spawn(nil, func() { p.start(run, func() bool { return p.boots != boot }) })
}

// start waits for the grant, and then runs the application until it is Ready.
func (p *startingPod) start(run string, killed func() bool) {
	c, r, w := p.cluster, p.request, p.cluster.world
	w.await(&c.changed, func() bool { return killed() || p.claim() == nil || !keepsWaiting(lockclaim.Reason(p.claim())) })
	switch claim := p.claim(); {
	case killed():
		return
	case claim == nil:
		w.failf("startup: the claim of %s was deleted while its init container was waiting", r.name)
		return
	case lockclaim.Reason(claim) != v1alpha1.ReasonGranted:
		must(c.delete(r.name, claim))
		w.finish(r, lockclaim.Reason(claim))
		return
	}
	p.work = w.begin(r, p.claim().Status.FencingToken, p.claim().Status.Slot)
	message := fmt.Sprintf("run %s acquired DistLock %s with fencing token %d", run, r.locks, p.work.token)
	w.sleep(w.randomDuration(min(r.duration, 5*time.Second))) // until now, the status is that of the previous start
	if killed() {
		return
	}
	p.report(message, false)
	w.sleep(r.duration)
	if !killed() {
		w.end(p.work)
		p.report(message, true)
		w.finish(r, succeeded)
	}
}

func (p *startingPod) report(message string, ready bool) {
	p.ready = ready
	condition := corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionTrue}
	if !ready {
		condition.Status, condition.Message = corev1.ConditionFalse, "containers with unready status: [main]"
	}
	p.edit("kubelet", func(stored *corev1.Pod) {
		stored.Status = corev1.PodStatus{
			Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{condition},
			InitContainerStatuses: []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Message: message}}}},
			ContainerStatuses:     []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}},
		}
	})
}

// crashLoop makes the application fail, once the kubelet has reported its start.
func (p *startingPod) crashLoop() {
	p.fail("CrashLoopBackOff")
}

// fail keeps the application from running, once the kubelet has reported its start.
func (p *startingPod) fail(reason string) {
	p.cluster.world.runFor(6 * time.Second)
	p.kill()
	p.request.outcome = aborted
	p.reportWaiting(reason)
}

// reportWaiting reports why the application's container is waiting.
func (p *startingPod) reportWaiting(reason string) {
	p.edit("kubelet", func(stored *corev1.Pod) {
		stored.Status.ContainerStatuses[0].State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}}
	})
}

// kill ends the containers, without a report.
func (p *startingPod) kill() {
	p.boots++
	if p.work != nil {
		p.cluster.world.end(p.work)
	}
}

// signal sends SIGTERM to an init container that is waiting.
func (p *startingPod) signal() {
	if claim := p.claim(); claim != nil && lockclaim.IsWaiting(claim) {
		claim = clone(claim)
		claim.Annotations[v1alpha1.UnconfirmedAnnotation] = "true"
		claim.Annotations[v1alpha1.RenewedAnnotation] = p.cluster.world.now.String()
		must(p.cluster.update(p.request.name, claim, false))
	}
}

// reboot kills the containers, and runs the init container again after a delay. The status stays as it is.
func (p *startingPod) reboot(delay time.Duration) {
	p.cluster.world.logf("%s reboots", p.request.name)
	p.kill()
	p.request.outcome = ""
	boots := p.boots
	p.cluster.world.after(delay, nil, func() {
		if p.boots == boots {
			p.boot()
		}
	})
}

// terminate ends the containers for good, and reports it.
func (p *startingPod) terminate() {
	p.kill()
	p.request.outcome = aborted
	p.edit("kubelet", func(stored *corev1.Pod) {
		stored.Status = corev1.PodStatus{Phase: corev1.PodFailed, ContainerStatuses: exitedWith(143)}
	})
}

// remove deletes the pod. Its application needs some time to stop. With force, the pod is gone at once.
func (p *startingPod) remove(stopping time.Duration, force bool) {
	p.boots++
	p.request.outcome = aborted
	p.delete("user")
	if force {
		p.release()
	} else {
		p.signal()
	}
	p.cluster.world.after(stopping, nil, func() {
		p.terminate()
		p.release()
	})
}

// disturb restarts, fails or deletes a pod.
func (g *generator) disturb(p *startingPod) {
	w := g.world
	switch {
	case p.stored == nil || p.stored.DeletionTimestamp != nil || workload.IsTerminal(p.stored):
	case w.chance(0.5):
		if w.chance(0.5) {
			p.signal()
		}
		p.reboot(w.randomDuration(pick(w, time.Second, 20*time.Second)))
	case w.chance(0.2):
		p.terminate()
	default:
		p.remove(w.randomDuration(30*time.Second), w.chance(0.3))
	}
}

// readyHolder reports a startup claim that outlasts the start of its pod.
func (w *world) readyHolder() string {
	for _, r := range w.requests {
		if r.starting != nil && r.outcome == succeeded && r.starting.claim() != nil {
			return r.name + " is Ready but keeps its claim"
		}
	}
	return ""
}

// checkStartupsAreNamed checks that describe names each pod that holds a lock and is not Ready.
func (o *observer) checkStartupsAreNamed() {
	w := o.cluster.world
	for _, r := range w.requests {
		if r.starting == nil || r.cluster != o.cluster || !r.isRunning() {
			continue
		}
		usage := must(o.inspector().Usage(w.ctx, o.cluster.lock(protocol.LockNames(r.locks)[0])))
		outlook := o.inspector().Diagnose(w.ctx, usage).Outlook[protocol.ClaimOwner(r.object.GetUID())]
		if !strings.Contains(outlook, "its pod "+r.podName+" is not Ready") {
			w.failf("%s is starting, but describe says %q", r.name, outlook)
		}
	}
}

// watchPod implements HolderPodWatcher.Start.
func (r *replica) watchPod(c *cluster) func(context.Context, types.NamespacedName, types.NamespacedName, func(*corev1.Pod) bool) {
	return func(ctx context.Context, lock, key types.NamespacedName, observe func(*corev1.Pod) bool) {
		report := func(pod *corev1.Pod) {
			if ctx.Err() == nil && observe(pod) {
				r.Add(reconcile.Request{NamespacedName: lock})
			}
		}
		c.podWatches++
		c.informers = slices.DeleteFunc(c.informers, func(i *informer) bool { return i.stopped != nil && i.stopped() })
		i := c.watch(&informer{
			process: r.process, kind: "Pod", namespace: key.Namespace, name: key.Name, stopped: func() bool { return ctx.Err() != nil },
			handle: func(_ client.Object, ch change) {
				report(ch.object.(*corev1.Pod))
				if ch.deleted {
					report(nil)
				}
			},
		})
		if len(i.cache) == 0 {
			r.world.after(0, r.process, func() { report(nil) })
		}
	}
}
