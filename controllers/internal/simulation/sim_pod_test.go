package simulation

import (
	"reflect"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/workload"
)

// pod is a stored pod together with what only its kubelet knows.
type pod struct {
	cluster *cluster
	uid     types.UID
	stored  *corev1.Pod // nil once it is gone
	// onDelete delivers SIGTERM.
	onDelete func()
	// exit makes the running main container exit now.
	exit func(code int32)
	// lingers is the least time for which the kubelet keeps it after it has terminated and was deleted.
	lingers time.Duration
	// released reports whether the kubelet has confirmed the deletion.
	released bool

	token    int64
	index    int
	restarts int32 // of its main container

	stopped      bool          // deleted because DistLock has suspended or failed its Job
	interrupted  bool          // its work was interrupted
	endedAt      time.Duration // when its main container ended, if it has run
	terminatedAt time.Duration // when the kubelet reported its final phase
	reportedAt   time.Duration // when the kubelet reported that uninterrupted work had succeeded
	counted      bool          // as a success, by the Job controller
	discarded    bool          // removed as excess by the Job controller, so it is never counted
}

// edit changes the stored pod, and removes it once the kubelet and all finalizers allow that.
func (p *pod) edit(actor string, edit func(*corev1.Pod)) {
	if p.stored == nil {
		return
	}
	next := clone(p.stored)
	edit(next)
	switch {
	case p.released && len(next.Finalizers) == 0:
		p.stored = nil
		p.cluster.commit(actor, change{next, true})
	case !reflect.DeepEqual(next, p.stored):
		p.stored = next
		p.cluster.commit(actor, change{object: next})
	}
}

// delete begins a graceful deletion.
func (p *pod) delete(actor string) {
	if p.stored == nil || p.stored.DeletionTimestamp != nil {
		return
	}
	p.edit(actor, func(stored *corev1.Pod) { stored.DeletionTimestamp = new(metav1.Now()) })
	if p.onDelete != nil {
		p.onDelete()
	}
}

// evict deletes a pod as the Eviction API does.
func (p *pod) evict() {
	p.edit("admin", func(stored *corev1.Pod) {
		stored.Status.Conditions = append(stored.Status.Conditions, corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue})
	})
	p.delete("admin")
}

// release is the kubelet's final deletion.
func (p *pod) release() {
	p.released = true
	p.edit("kubelet", func(*corev1.Pod) {})
}

func (p *pod) mayRun() bool { return p.stored != nil && !workload.IsTerminal(p.stored) }

func exitCodeOf(p *corev1.Pod) int32 {
	if len(p.Status.ContainerStatuses) == 0 || p.Status.ContainerStatuses[0].State.Terminated == nil {
		return 0
	}
	return p.Status.ContainerStatuses[0].State.Terminated.ExitCode
}

func exitedWith(code int32) []corev1.ContainerStatus {
	exit := &corev1.ContainerStateTerminated{ExitCode: code, FinishedAt: metav1.Now().Rfc3339Copy()}
	return []corev1.ContainerStatus{{Name: "main", State: corev1.ContainerState{Terminated: exit}}}
}

func phaseAfter(code int32) corev1.PodPhase {
	if code == 0 {
		return corev1.PodSucceeded
	}
	return corev1.PodFailed
}

// report writes a status through the policies gate-pod-status and guard-pods. It reports whether the
// write was admitted.
func (p *pod) report(phase corev1.PodPhase, code int32) bool {
	w, admitted := p.cluster.world, true
	gateIsUp := !w.chance(w.gateOutageRate)
	p.edit("kubelet", func(stored *corev1.Pod) {
		retry, deleted := stored.Annotations[v1alpha1.RetryInterruptedAnnotation], stored.DeletionTimestamp != nil
		interrupted := phase == corev1.PodSucceeded && stored.Status.Phase != phase && deleted && retry != ""
		switch {
		case stored.Labels[v1alpha1.GatedLabel] == "":
		case interrupted && gateIsUp:
			phase = corev1.PodFailed
		case interrupted && retry == "Always":
			admitted = false
			return
		case phase == corev1.PodRunning && code == 0 && !deleted && gateIsUp:
			delete(stored.Annotations, v1alpha1.RetryInterruptedAnnotation)
		}
		stored.Status.Phase, stored.Status.ContainerStatuses = phase, exitedWith(code)
		stored.Status.ContainerStatuses[0].RestartCount = p.restarts
	})
	return admitted
}

// runningStatus is the status of a running main container.
func runningStatus(restarts int32) []corev1.ContainerStatus {
	return []corev1.ContainerStatus{{Name: "main", RestartCount: restarts, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
}

func (p *pod) restart() {
	p.restarts++
	p.edit("kubelet", func(stored *corev1.Pod) { stored.Status.ContainerStatuses = runningStatus(p.restarts) })
}

// container describes the behavior of a pod's main container.
type container struct {
	duration time.Duration
	exitCode int32
	// restartsOnFailure makes the kubelet start the container again if it fails. It then succeeds.
	restartsOnFailure bool
	// stopCode is the exit code after SIGTERM.
	stopCode int32
	// sidecarStop is how long a native sidecar takes to stop after the main container.
	sidecarStop time.Duration
	// exited is called when the main container ends.
	exited func()
}

// runKubelet runs a pod. Like a kubelet, it resends a phase that admission has changed, and keeps a
// terminated pod visible for a while.
func (p *pod) runKubelet(c container) {
	w := p.cluster.world
	var events signal
	code, exitsNow := c.exitCode, false
	p.exit = func(with int32) {
		code, exitsNow = with, true
		w.broadcast(&events)
	}
	sleep := func(d time.Duration, interruptible bool) {
		end := w.now + d
		w.after(d, nil, func() { w.broadcast(&events) })
		w.await(&events, func() bool { return w.now >= end || interruptible && (p.interrupted || exitsNow) })
	}
	deleted, ended := false, false
	p.onDelete = func() {
		deleted, p.interrupted = true, !ended
		w.broadcast(&events)
	}
	w.spawn(nil, func() {
		sleep(c.duration, true)
		for c.restartsOnFailure && code != 0 && !p.interrupted {
			code, exitsNow = 0, false
			p.restart()
			sleep(c.duration, true)
		}
		if p.interrupted {
			code = c.stopCode
			sleep(w.randomDuration(8*time.Second), false)
		}
		ended = true
		p.endedAt = w.now
		c.exited()
		if code == 0 && !p.interrupted {
			p.reportedAt = w.now
		}
		if c.sidecarStop > 0 {
			p.report(corev1.PodRunning, code)
			sleep(c.sidecarStop, false)
		}
		for !p.report(phaseAfter(code), code) {
			sleep(time.Second, false)
		}
		p.terminatedAt = w.now
		if p.stored != nil && p.stored.Status.Phase != phaseAfter(code) {
			sleep(w.randomDuration(2*time.Second), false)
			p.report(phaseAfter(code), code)
		}
		w.await(&events, func() bool { return deleted })
		sleep(p.lingers+w.randomDuration(2*time.Second), false)
		p.release()
	})
}
