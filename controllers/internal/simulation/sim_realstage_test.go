package simulation

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// realStages is a real cluster with two replicas, in which each stage has a namespace.
type realStages struct {
	*env.Env
	// running limits the number of stages at a time.
	running chan struct{}
	// jobController is shared by the stages, except that one that stalls it runs alone.
	jobController sync.RWMutex
}

func newRealStages(t *testing.T) *realStages {
	t.Helper()
	log.SetLogger(logr.Discard()) // otherwise a new client prints a stack trace
	e := env.New(t)
	guard := &admissionregistrationv1.ValidatingAdmissionPolicyBinding{ObjectMeta: metav1.ObjectMeta{Name: "distlock-guard-locks"}}
	fixture.Must(t, e.Client().Delete(t.Context(), guard)) // so that a held lock can be lost
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "none"}}
	fixture.Must(t, e.Client().Create(t.Context(), node)) // or its pods would be garbage collected
	for _, name := range []string{"first", "second"} {
		faults.StartReplica(t, e.Cluster, faults.ReplicaOptions{Name: name, Flags: []string{env.WithoutWebhook}})
	}
	return &realStages{Env: e, running: make(chan struct{}, 12)}
}

// realStage plays an interruption in a real cluster.
type realStage struct {
	client.Client
	t         *testing.T
	cluster   *realStages
	namespace string
	kubelet   *scriptedKubelet
	jobs      []*batchv1.Job
}

func (r *realStages) newStage(t *testing.T, c interruption) *realStage {
	t.Helper()
	use := r.jobController.RLocker()
	if c.moment.isLate() {
		use = &r.jobController
	}
	use.Lock()
	t.Cleanup(use.Unlock)
	r.running <- struct{}{}
	t.Cleanup(func() { <-r.running })
	s := &realStage{Client: r.Client(), t: t, cluster: r, namespace: r.Namespace(t)}
	s.kubelet = &scriptedKubelet{Client: s.Client, namespace: s.namespace, shape: c.request().jobShape, finishesAfter: &atomic.Int64{}}
	var stopped sync.WaitGroup
	stopped.Go(func() { s.kubelet.run(t.Context()) })
	t.Cleanup(stopped.Wait)
	return s
}

func (s *realStage) named(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: s.namespace, Name: name}
}

func (s *realStage) createLock(l spec) {
	fixture.Must(s.t, s.Create(s.t.Context(), &v1alpha1.DistLock{ObjectMeta: s.named("a"), Spec: l}))
}

func (s *realStage) lock() *v1alpha1.DistLock {
	l := &v1alpha1.DistLock{ObjectMeta: s.named("a")}
	fixture.Must(s.t, s.Get(s.t.Context(), client.ObjectKeyFromObject(l), l))
	return l
}

func (s *realStage) update(write func() error) {
	fixture.Must(s.t, retry.RetryOnConflict(retry.DefaultBackoff, write))
}

func (s *realStage) editSpec(edit func(*spec)) {
	s.update(func() error {
		l := s.lock()
		edit(&l.Spec)
		return s.Update(s.t.Context(), l)
	})
}

func (s *realStage) editStatus(edit func(protocol.State) protocol.State) {
	s.update(func() error {
		l := s.lock()
		l.Status = edit(must(protocol.StateOf(l))).Status
		return s.Status().Update(s.t.Context(), l)
	})
}

func (s *realStage) deleteLock() {
	l := s.lock()
	fixture.Must(s.t, fixture.Retry(s.t.Context(), func(ctx context.Context) error { return s.Delete(ctx, l) })) // until the guard is gone
}

// submit creates the Job as its author would, without what the gate adds.
func (s *realStage) submit(r request) {
	name := []string{"first", "second"}[len(s.jobs)]
	job := conformanceJob(s.namespace, r.jobShape)
	job.Name = name
	job.Spec.Suspend = nil
	job.Spec.PodReplacementPolicy = nil
	job.Annotations = r.requestAnnotations()
	job.Spec.Template.Spec.TerminationGracePeriodSeconds = new(int64(600))
	if r.expires {
		job.Finalizers = []string{"example.com/result"} // so that its result can still be read
	}
	if r.hasSidecar {
		job.Spec.Template.Spec.InitContainers = nativeSidecar()
		job.Spec.Template.Spec.InitContainers[0].Image = "example.com/sidecar"
	}
	fixture.Must(s.t, s.Create(s.t.Context(), job))
	s.jobs = append(s.jobs, job)
}

// requestAnnotations supports the options that an interruption uses.
func (r *request) requestAnnotations() map[string]string {
	annotations := map[string]string{v1alpha1.LockAnnotation: r.locks}
	if r.once != "" {
		annotations[v1alpha1.OnceAnnotation] = r.once
	}
	if r.group != "" {
		annotations[v1alpha1.SupersedeAnnotation] = r.group
	}
	if r.cancels {
		annotations[v1alpha1.SupersedeRunningAnnotation] = "true"
	}
	return annotations
}

func (s *realStage) job() *batchv1.Job {
	job := &batchv1.Job{}
	fixture.Must(s.t, s.Get(s.t.Context(), client.ObjectKeyFromObject(s.jobs[0]), job))
	return job
}

func (s *realStage) markJob(value string) {
	s.update(func() error {
		job := s.job()
		job.Annotations[v1alpha1.RejectedAnnotation] = value
		return s.Update(s.t.Context(), job, client.FieldOwner("kubectl-distlock")) // the gate ignores a mark from a manifest
	})
}

func (s *realStage) pods() []*corev1.Pod {
	var list corev1.PodList
	fixture.Must(s.t, s.List(s.t.Context(), &list, client.InNamespace(s.namespace), client.MatchingLabels{batchv1.JobNameLabel: s.jobs[0].Name}))
	pods := diagnosis.Pointers(list.Items)
	slices.SortStableFunc(pods, func(a, b *corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
	return pods
}

func (s *realStage) exit(p *corev1.Pod, code int32) {
	s.update(func() error {
		return cmp.Or(s.Get(s.t.Context(), client.ObjectKeyFromObject(p), p), s.kubelet.exit(s.t.Context(), p, code))
	})
}

func (s *realStage) finishWorkAfter(token int64) { s.kubelet.finishesAfter.Store(token) }

func (s *realStage) stallJobController() (resume func()) {
	resume = sync.OnceFunc(func() { fixture.Must(s.t, s.cluster.ControllerManager.Resume()) })
	s.t.Cleanup(resume)
	fixture.Must(s.t, s.cluster.ControllerManager.Pause())
	return resume
}

func (s *realStage) await(what string, condition func() bool) {
	s.t.Helper()
	err := fixture.PollWithin(s.t.Context(), 3*time.Minute, func(context.Context) (bool, error) { return condition(), nil })
	if err != nil {
		s.t.Fatalf("expected that %s: %v\n%s", what, err, stateOf(s.job(), s.pods()))
	}
}
