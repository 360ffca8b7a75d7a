package simulation

// An interruption is a script in which DistLock stops a Job of some shape, in one way and at one moment. The same script runs in
// the simulator and on a real cluster.

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/internal/workload"
)

// interruptedShape is a jobShape with what the script must know about it.
type interruptedShape struct {
	name string
	jobShape
	// needs is how many pods must succeed, in the order of their indexes.
	needs int
	// crashes makes the first pod fail once before the interruption.
	crashes bool
}

func indexedShape(completions, parallelism int32, more jobShape) jobShape {
	more.indexed = true
	more.completions = completions
	more.parallelism = parallelism
	more.backoffLimit = 6
	return more
}

var interruptedShapes = []interruptedShape{
	{name: "one pod", needs: 1, jobShape: withRetry},
	{name: "exits with 0", needs: 1, jobShape: jobShape{backoffLimit: 1, trapsSignal: true}},
	{name: "no retries", needs: 1},
	{name: "retry used", needs: 1, crashes: true, jobShape: withRetry},
	{name: "OnFailure", needs: 1, crashes: true, jobShape: jobShape{backoffLimit: 2, restartsOnFailure: true}},
	{name: "deadline", needs: 1, jobShape: jobShape{backoffLimit: 1, deadlineSeconds: 900}},
	{name: "TTL", needs: 1, jobShape: jobShape{backoffLimit: 1, expires: true}},
	{name: "NotIn rule", needs: 1, jobShape: jobShape{backoffLimit: 1, failsOnExitCode: true}},
	{name: "In rule", needs: 1, jobShape: jobShape{backoffLimit: 1, failsOnExitOne: true}},
	{name: "Ignore rule, no retries", needs: 1, jobShape: jobShape{ignoresDisruptions: true}},
	{name: "Ignore rule, exits with 0", needs: 1, jobShape: jobShape{backoffLimit: 1, ignoresDisruptions: true, trapsSignal: true}},
	{name: "queue of one", needs: 1, jobShape: jobShape{workQueue: true, backoffLimit: 1}},
	{name: "queue", needs: 2, jobShape: jobShape{workQueue: true, parallelism: 2, backoffLimit: 1}},
	{name: "queue, exits with 0", needs: 3, jobShape: jobShape{workQueue: true, parallelism: 3, backoffLimit: 1, trapsSignal: true}},
	{name: "queue, no retries", needs: 2, jobShape: jobShape{workQueue: true, parallelism: 2}},
	{name: "serial", needs: 3, jobShape: jobShape{completions: 3, backoffLimit: 1}},
	{name: "parallel", needs: 3, jobShape: jobShape{completions: 3, parallelism: 2, backoffLimit: 1, trapsSignal: true}},
	{name: "indexed", needs: 3, jobShape: indexedShape(3, 2, jobShape{})},
	{name: "no retries per index", needs: 2, jobShape: indexedShape(2, 2, jobShape{failsIndexes: true})},
	{name: "maxFailedIndexes", needs: 2, crashes: true, jobShape: indexedShape(2, 2, jobShape{failsIndexes: true, indexRetries: 1, failsAtFirstIndex: true})},
	{name: "FailIndex", needs: 2, jobShape: indexedShape(2, 2, jobShape{failsIndexes: true, indexRetries: 1, failsIndexOnExitCode: true})},
	{name: "indexed, NotIn rule", needs: 2, jobShape: indexedShape(2, 2, jobShape{failsOnExitCode: true})},
	{name: "succeededIndexes", needs: 1, jobShape: indexedShape(2, 2, jobShape{successIndexes: "0", trapsSignal: true})},
	{name: "succeededCount", needs: 2, jobShape: indexedShape(3, 3, jobShape{successCount: 2})},
	{name: "several success rules", needs: 2, jobShape: indexedShape(4, 4, jobShape{successIndexes: "0,3", successCount: 2, countedIndexes: "0-2"})},
}

// jobStop is a way in which DistLock stops a Job.
type jobStop string

const (
	byRevocation     jobStop = "revoke"
	byFailing        jobStop = "revoke --fail"
	byMaxHold        jobStop = "maxHoldSeconds"
	byMaxHoldRequeue jobStop = "maxHoldPolicy Requeue"
	byMaxHoldFail    jobStop = "maxHoldPolicy Fail"
	byHoldingBack    jobStop = "hold back"
	bySuccessor      jobStop = "supersede-running"
	byLostHold       jobStop = "lost hold" // the lock then has room for a revoked hold
	byLostLock       jobStop = "lost lock" // it has none
)

var jobStops = []jobStop{byRevocation, byFailing, byMaxHold, byMaxHoldRequeue, byMaxHoldFail, byHoldingBack, bySuccessor, byLostHold, byLostLock}

// stopMoment is how far the Job has come when it is stopped.
type stopMoment string

const (
	beforeSuccess stopMoment = "before any success"
	afterSuccess  stopMoment = "after the first success"
	// The pod's main container has succeeded, and its sidecar takes slowSidecar to stop.
	firstIsStopping stopMoment = "while the first pod is stopping"
	lastIsStopping  stopMoment = "while the last pod is stopping"
	// The pod succeeds after DistLock has stopped the Job, and before the Job controller has noticed.
	firstIsLate stopMoment = "just before the first success"
	lastIsLate  stopMoment = "just before the last success"
)

var stopMoments = []stopMoment{beforeSuccess, afterSuccess, firstIsStopping, lastIsStopping, firstIsLate, lastIsLate}

func (m stopMoment) hasSidecar() bool { return m == firstIsStopping || m == lastIsStopping }
func (m stopMoment) isLate() bool     { return m == firstIsLate || m == lastIsLate }

// slowSidecar is longer than DistLock waits for a success that does not complete its Job.
const slowSidecar = 8 * time.Second

type interruption struct {
	shape  interruptedShape
	stop   jobStop
	moment stopMoment
	once   bool
}

func (c interruption) String() string {
	return fmt.Sprintf("%s; %s; %s; once=%t", c.shape.name, c.stop, c.moment, c.once)
}

// momentsOf returns the moments that differ for a shape.
func momentsOf(shape interruptedShape) []stopMoment {
	if shape.needs == 1 {
		return []stopMoment{beforeSuccess, lastIsStopping, lastIsLate}
	}
	return stopMoments
}

// allowsOnce reports whether admission accepts the Job with distlock.dev/once, and its lock exists to record the work.
func (c interruption) allowsOnce() bool {
	return !c.shape.expires && c.stop != bySuccessor && c.stop != byLostLock
}

// stage is a cluster with the lock a, and with a kubelet whose containers run until they are told to exit.
type stage interface {
	createLock(s spec)
	editSpec(edit func(*spec))
	editStatus(edit func(protocol.State) protocol.State)
	deleteLock()
	lock() *v1alpha1.DistLock

	// submit creates a Job. The other methods concern the first one.
	submit(r request)
	markJob(value string)
	// job returns the last version of the Job.
	job() *batchv1.Job
	// pods returns the Job's pods, oldest first.
	pods() []*corev1.Pod
	exit(p *corev1.Pod, code int32)
	// finishWorkAfter makes each pod of a later hold succeed by itself.
	finishWorkAfter(token int64)
	// stallJobController keeps the Job controller from syncing the Job, until the result is called.
	stallJobController() (resume func())

	await(what string, condition func() bool)
}

// jobResult is what has become of an interrupted Job.
type jobResult struct {
	end       string // succeeded, or the reason of its failure
	restarted bool
	recorded  bool
}

func (c interruption) lockSpec() spec {
	policies := map[jobStop]v1alpha1.MaxHoldPolicy{byMaxHoldRequeue: requeue, byMaxHoldFail: v1alpha1.MaxHoldFail}
	return spec{Remember: 5, MaxHoldPolicy: policies[c.stop]}
}

func (c interruption) request() request {
	r := request{kind: job, locks: "a", jobShape: c.shape.jobShape}
	if c.once {
		r.once = "work"
	}
	if c.stop == bySuccessor {
		r.group = "deploy"
	}
	if c.moment.hasSidecar() {
		r.hasSidecar = true
		r.sidecarStop = slowSidecar
	}
	return r
}

// play runs the script until the Job has finished and the lock is free.
func (c interruption) play(s stage) jobResult {
	s.createLock(c.lockSpec())
	s.submit(c.request())
	c.reachMoment(s)
	token := workload.Token(s.job())
	s.finishWorkAfter(token)
	if c.moment.isLate() {
		resume := s.stallJobController()
		c.stopJob(s)
		s.await("the Job is stopped", func() bool { return isStopped(s.job()) })
		finishNextPod(s)
		s.await("the pod has succeeded", func() bool { return countSucceeded(s.pods()) > c.earlierSuccesses() })
		resume()
	} else {
		c.stopJob(s)
	}
	s.await("the pods of that hold have ended", func() bool {
		return !slices.ContainsFunc(s.pods(), func(p *corev1.Pod) bool { return !workload.IsTerminal(p) && tokenOf(p) == token })
	})
	c.letJobContinue(s)
	s.await("the Job has finished", func() bool { return workload.FinalCondition(s.job()) != nil })
	s.await("the lock is free", func() bool { return len(s.lock().Status.Holders) == 0 })
	result := jobResult{end: invariants.EndOf(s.job()).Reason, restarted: workload.Token(s.job()) > token, recorded: len(s.lock().Status.Done) > 0}
	if workload.HasCondition(s.job(), batchv1.JobComplete) {
		result.end = succeeded
	}
	return result
}

// earlierSuccesses returns how many successes the Job has counted when it is stopped.
func (c interruption) earlierSuccesses() int {
	return map[stopMoment]int{afterSuccess: 1, lastIsStopping: c.shape.needs - 1, lastIsLate: c.shape.needs - 1}[c.moment]
}

func (c interruption) reachMoment(s stage) {
	c.awaitWorkers(s, 0)
	if c.shape.crashes {
		first := workingPods(s)[0]
		s.exit(first, 1)
		s.await("the failed work is retried", func() bool {
			return slices.ContainsFunc(workingPods(s), func(p *corev1.Pod) bool {
				return indexOf(p) == 0 && (p.UID != first.UID || restartsOf(p) > 0)
			})
		})
		c.awaitWorkers(s, 0)
	}
	for successes := range c.earlierSuccesses() {
		finishNextPod(s)
		c.awaitWorkers(s, successes+1)
	}
	if c.moment.hasSidecar() {
		finishNextPod(s)
		s.await("only its sidecar is running", func() bool {
			return slices.ContainsFunc(s.pods(), func(p *corev1.Pod) bool { return !workload.IsTerminal(p) && workload.WorkHasEnded(p) })
		})
	}
}

// awaitWorkers waits until the Job has counted some successes, and all its other pods are ready.
func (c interruption) awaitWorkers(s stage, successes int) {
	parallelism := int(max(c.shape.parallelism, 1))
	completions := int(cmp.Or(c.shape.completions, int32(parallelism)))
	workers := min(parallelism, completions-successes)
	s.await(fmt.Sprintf("the Job has %d successes and %d ready pods", successes, workers), func() bool {
		status := s.job().Status
		isCounted := int(status.Succeeded) == successes && !workload.AwaitsFinalizerRemoval(s.job())
		return isCounted && status.Ready != nil && int(*status.Ready) == workers && len(workingPods(s)) == workers
	})
}

func (c interruption) stopJob(s stage) {
	owner := s.lock().Status.Holders[0].Owner
	revoke := func(l protocol.State) protocol.State { return must(l.Revoke(owner, time.Now())) }
	switch c.stop {
	case byRevocation:
		s.editStatus(revoke)
	case byFailing:
		s.editStatus(func(l protocol.State) protocol.State { return revoke(l).FailJob(owner, v1alpha1.ReasonRevoked) })
	case byMaxHold, byMaxHoldRequeue, byMaxHoldFail:
		s.editSpec(func(l *spec) { l.MaxHoldSeconds = new(int32(1)) })
		s.await("the hold is revoked", func() bool {
			h, holds := protocol.State{Status: s.lock().Status}.Hold(owner)
			return !holds || h.RevokeTime != nil
		})
		s.editSpec(func(l *spec) { l.MaxHoldSeconds = nil })
	case byHoldingBack:
		s.markJob(v1alpha1.HeldBackPrefix + "alice: wrong input")
	case bySuccessor:
		s.submit(request{kind: job, locks: "a", group: "deploy", cancels: true})
	case byLostHold:
		s.editStatus(func(l protocol.State) protocol.State {
			l.Status.Holders = nil
			l.Status.Pinned = nil
			return l
		})
	case byLostLock:
		s.deleteLock()
	}
}

// letJobContinue undoes a stop that would last forever.
func (c interruption) letJobContinue(s stage) {
	if c.stop == byLostLock {
		s.createLock(c.lockSpec())
	}
	if c.stop == byHoldingBack {
		s.await("the lock is free", func() bool { return len(s.lock().Status.Holders) == 0 })
		if workload.Decision(s.job()) == nil {
			s.markJob("")
		}
	}
}

func isStopped(j *batchv1.Job) bool { return *j.Spec.Suspend || workload.Decision(j) != nil }

// workingPods returns the pods whose main container is running, by their index.
func workingPods(s stage) []*corev1.Pod {
	working := slices.DeleteFunc(s.pods(), func(p *corev1.Pod) bool { return p.Status.Phase != corev1.PodRunning || workload.WorkHasEnded(p) })
	slices.SortStableFunc(working, func(a, b *corev1.Pod) int { return indexOf(a) - indexOf(b) })
	return working
}

func finishNextPod(s stage) { s.exit(workingPods(s)[0], 0) }

func countSucceeded(pods []*corev1.Pod) (n int) {
	for _, p := range pods {
		if p.Status.Phase == corev1.PodSucceeded {
			n++
		}
	}
	return n
}

func restartsOf(p *corev1.Pod) int32 {
	if len(p.Status.ContainerStatuses) == 0 {
		return 0
	}
	return p.Status.ContainerStatuses[0].RestartCount
}
