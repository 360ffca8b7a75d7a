package podrunner

import (
	"context"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
)

const (
	// restartDelay is the time between the end of a container and its next start.
	restartDelay = time.Second
	// minGracePeriod is the grace period of a pod that was deleted by force.
	minGracePeriod = time.Second
)

// worker runs one pod. Fields that the mutex does not guard belong to the goroutine of run.
type worker struct {
	runner  *Runner
	dir     string
	missing chan struct{} // closed when the pod's object is gone
	changed chan struct{} // holds an item when latest has changed

	mu     sync.Mutex
	latest *corev1.Pod

	containers       []*container  // init containers first
	exits            chan int      // index of a container whose process has ended
	restarts         chan int      // index of a container whose restart delay has elapsed
	done             chan struct{} // closed when run returns
	kill             *time.Timer   // runs while the pod is terminating, or its sidecars are
	deletionSeenAt   time.Time     // when it was seen to be deleted
	sidecarsSignaled bool          // the sidecars have been signaled
	reported         corev1.PodStatus
}

func newWorker(r *Runner, pod *corev1.Pod) *worker {
	w := &worker{
		runner: r, dir: r.podDir(pod),
		missing: make(chan struct{}), changed: make(chan struct{}, 1), latest: pod,
		exits: make(chan int), restarts: make(chan int), done: make(chan struct{}), kill: newStoppedTimer(),
	}
	for i := range pod.Spec.InitContainers {
		w.containers = append(w.containers, newContainer(&pod.Spec.InitContainers[i], true))
	}
	for i := range pod.Spec.Containers {
		w.containers = append(w.containers, newContainer(&pod.Spec.Containers[i], false))
	}
	return w
}

// update is called with every version of the pod, in order.
func (w *worker) update(pod *corev1.Pod) {
	w.mu.Lock()
	w.latest = pod
	w.mu.Unlock()
	select {
	case w.changed <- struct{}{}:
	default: // a notification is already pending
	}
}

func (w *worker) pod() *corev1.Pod {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latest
}

// run runs the pod. It returns when the pod's object is gone, or the runner stops.
func (w *worker) run(running context.Context) {
	defer close(w.done)
	defer w.killAll()
	if !terminal(w.pod()) {
		w.begin()
		w.eventLoop(running)
	}
	w.finalize(running)
}

// begin starts the first container. It ends a pod that is being deleted, or whose processes an earlier runner has
// lost.
func (w *worker) begin() {
	pod := w.pod()
	w.reported = pod.Status
	lost := pod.Status.Phase == corev1.PodRunning && len(pod.Spec.Containers[0].Command) > 0
	if pod.DeletionTimestamp != nil || lost || os.MkdirAll(w.dir, 0o700) != nil {
		w.endAll(exitKilled, "ContainerStatusUnknown")
		return
	}
	w.advance()
}

// eventLoop processes events until the pod's termination is reported or its object is deleted.
func (w *worker) eventLoop(running context.Context) {
	defer w.kill.Stop()
	for {
		w.report(running)
		if w.ended() {
			return
		}
		select {
		case <-running.Done():
			return
		case <-w.missing:
			w.stopAll()
			return
		case <-w.changed:
			if terminal(w.pod()) { // a test has set the phase
				return
			}
			w.terminate()
		case i := <-w.exits:
			w.exited(w.containers[i])
		case i := <-w.restarts:
			w.start(i)
		case <-w.kill.C:
			w.signalAll(syscall.SIGKILL)
		}
	}
}

func newStoppedTimer() *time.Timer {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}

// finalize removes the object of an ended pod when the pod is deleted.
func (w *worker) finalize(running context.Context) {
	w.killAll()
	for w.pod().DeletionTimestamp == nil {
		select {
		case <-running.Done():
			return
		case <-w.missing:
			return
		case <-w.changed:
		}
	}
	w.runner.remove(running, w.pod())
}

// terminate starts terminating a deleted pod, or updates its grace period.
func (w *worker) terminate() {
	pod := w.pod()
	if pod.DeletionTimestamp == nil {
		return
	}
	grace := minGracePeriod
	if seconds := pod.DeletionGracePeriodSeconds; seconds != nil {
		grace = max(grace, time.Duration(*seconds)*time.Second)
	}
	if w.deletionSeenAt.IsZero() {
		w.deletionSeenAt = time.Now()
		w.terminateMainProcesses()
		for _, c := range w.containers {
			if !c.sidecar && !c.ended() && !c.started() {
				c.end(exitTerminated, "Error", "")
			}
		}
		w.signalSidecars()
	}
	w.kill.Reset(time.Until(w.deletionSeenAt.Add(grace)))
}

// exited records the exit of a container's process.
func (w *worker) exited(c *container) {
	c.reap()
	w.handleExit(c)
}

// handleExit restarts an exited container or starts the next ones, unless the pod is terminating.
func (w *worker) handleExit(c *container) {
	if !w.deletionSeenAt.IsZero() {
		w.signalSidecars()
		return
	}
	if w.shouldRestart(c) {
		c.awaitRestart()
		w.startLater(c)
		return
	}
	w.signalSidecars()
	w.advance()
}

func (w *worker) shouldRestart(c *container) bool {
	if c.sidecar {
		return !w.onlySidecarsLeft()
	}
	switch w.pod().Spec.RestartPolicy {
	case corev1.RestartPolicyAlways:
		return !c.init || c.exitCode() != 0
	case corev1.RestartPolicyOnFailure:
		return c.exitCode() != 0
	case corev1.RestartPolicyNever:
		return false
	}
	return false
}

// advance starts the next containers: each init container after the previous one has succeeded or started as a
// sidecar, and then all main containers. A failed init container ends the pod.
func (w *worker) advance() {
	for i, c := range w.containers {
		switch {
		case c.sidecar && !c.isNew(), c.init && c.ended() && c.exitCode() == 0:
			continue
		case c.init && c.ended():
			w.endAll(exitKilled, "ContainerStatusUnknown")
			return
		case c.isNew():
			w.start(i)
		}
		if c.init && !c.sidecar {
			return // when it ends, this is called again
		}
	}
}

// start starts a container, and waits for its end in the background.
func (w *worker) start(i int) {
	c := w.containers[i]
	if c.state.Waiting == nil { // it ended while it was waiting for its next start
		return
	}
	c.start(w.pod(), w.dir)
	if c.ended() {
		w.handleExit(c)
		return
	}
	if c.child == nil {
		return
	}
	child := c.child
	w.runner.goroutines.Go(func() {
		<-child.Done()
		w.send(w.exits, i)
	})
}

func (w *worker) startLater(c *container) {
	i := slices.Index(w.containers, c)
	time.AfterFunc(restartDelay, func() { w.send(w.restarts, i) })
}

func (w *worker) send(to chan<- int, i int) {
	select {
	case to <- i:
	case <-w.done:
	}
}

// ended reports whether every container has ended and will not be started again.
func (w *worker) ended() bool {
	return !slices.ContainsFunc(w.containers, func(c *container) bool { return !c.ended() })
}

// endAll records an end for containers that were never started.
func (w *worker) endAll(code int32, reason string) {
	for _, c := range w.containers {
		if !c.ended() {
			c.end(code, reason, "")
		}
	}
}

// terminateMainProcesses sends SIGTERM to the main processes only, as a container runtime does. signalAll also reaches their children.
// Sidecars are signaled later.
func (w *worker) terminateMainProcesses() {
	for _, c := range w.containers {
		if !c.sidecar && c.running() {
			_ = c.child.Terminate()
		}
	}
}

func (w *worker) signalAll(sig syscall.Signal) {
	for _, c := range w.containers {
		if c.running() {
			_ = c.child.Signal(sig)
		}
	}
}

// stopAll terminates a pod whose object was deleted. killAll does so without waiting.
func (w *worker) stopAll() {
	w.terminateMainProcesses()
	for _, c := range w.containers {
		if c.running() {
			c.child.Stop(minGracePeriod)
		}
	}
}

func (w *worker) killAll() {
	for _, c := range w.containers {
		if c.child != nil {
			c.child.Kill()
		}
	}
}

// report writes the pod's status if it has changed.
func (w *worker) report(running context.Context) {
	status := statusOf(w.reported, w.containers)
	if equality.Semantic.DeepEqual(status, w.reported) {
		return
	}
	w.reported = status
	w.runner.report(running, w.pod(), status)
}
