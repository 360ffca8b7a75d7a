package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/env"
)

// gateBatch is the number of objects that each control plane handles concurrently.
const gateBatch = 20

// gateWorkloads each take one object from creation to deletion.
var gateWorkloads = []struct {
	name, label string
	repeat      int // objects per round
	run         func(*gateScenario, context.Context, string) error
}{
	{"job", "Gated Job", 2, (*gateScenario).gatedJob},
	{"other-job", "Unrelated Job", 2, (*gateScenario).unrelatedJob},
	{"other-pod", "Unrelated pod", 6, (*gateScenario).unrelatedPod},
}

// gateScenario acts as the controller, so that control planes with and without policies get the same requests.
type gateScenario struct {
	*scenario
	asController client.Client
	job          *batchv1.Job
}

// measureGate returns the API server's CPU time per object without policies, and with those of each
// version. The control planes run concurrently, so other load affects them equally.
func measureGate(ctx context.Context, s *testbed, n int) (all []measure, err error) {
	testbeds, err := s.withBaseline(ctx)
	if err != nil {
		return nil, err
	}
	bare, err := newTestbed(ctx, &product{suffix: "-bare", tree: current.tree}, s.settings.in("bare"))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, bare.stop()) }()
	scoped, err := newTestbed(ctx, &product{suffix: "-out-of-scope", tree: current.tree}, s.settings.in("scoped"))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, scoped.stop()) }()
	testbeds = append(testbeds, scoped)
	scenarios := make([]*gateScenario, len(testbeds)+1)
	for i, on := range append([]*testbed{bare}, testbeds...) {
		if scenarios[i], err = newGateScenario(ctx, on); err != nil {
			return nil, err
		}
	}
	scenarios[0].job.Spec.Suspend, scenarios[0].job.Spec.PodReplacementPolicy = new(true), new(batchv1.Failed) // as the gate would store it
	if err := errors.Join(bare.removePolicies(ctx), scoped.excludeAllNamespaces(ctx)); err != nil {
		return nil, err
	}
	return cpuOfWorkloads(ctx, scenarios, n)
}

// cpuOfWorkloads compares each scenario with the first, which has no policies. The last is out of scope.
func cpuOfWorkloads(ctx context.Context, scenarios []*gateScenario, n int) (all []measure, err error) {
	for _, w := range gateWorkloads {
		scenarios := scenarios
		if w.name == "job" {
			scenarios = scenarios[:len(scenarios)-1]
		}
		used, err := cpuPerObject(ctx, scenarios, w.repeat*max(n/gateBatch, 1), w.run)
		if err != nil {
			return all, fmt.Errorf("%s: %w", w.label, err)
		}
		all = append(all, measure{"gate-" + w.name + scenarios[0].suffix, w.label, used[0], "ms"})
		for i, on := range scenarios[1:] {
			added := used[i+1] - used[0]
			all = append(all, measure{"gate-" + w.name + on.suffix, w.label, added, "ms"}, measure{"gate-percent-" + w.name + on.suffix, w.label, 100 * added / used[0], "%"})
		}
	}
	return all, nil
}

// cpuPerObject returns each API server's CPU time in milliseconds, after one batch to warm up.
func cpuPerObject(ctx context.Context, scenarios []*gateScenario, batches int, run func(*gateScenario, context.Context, string) error) ([]float64, error) {
	used, before := make([]float64, len(scenarios)), make([]time.Duration, len(scenarios))
	for batch := range 1 + batches {
		group, ctx := errgroup.WithContext(ctx)
		for i := range gateBatch * len(scenarios) {
			group.Go(func() error { return run(scenarios[i%len(scenarios)], ctx, fmt.Sprintf("object-%d-%d", batch, i)) })
		}
		if err := group.Wait(); err != nil {
			return nil, err
		}
		for i, p := range scenarios {
			p.versions.forget()
			now, err := cpuTime(p.APIServer.PID())
			if err != nil {
				return nil, err
			}
			if batch == 0 {
				before[i] = now
			}
			used[i] = ms(now-before[i]) / float64(batches*gateBatch)
		}
	}
	return used, nil
}

func newGateScenario(ctx context.Context, s *testbed) (*gateScenario, error) {
	s.controller.Stop(grace)
	config, err := s.ControllerConfig(ctx)
	if err != nil {
		return nil, err
	}
	p := &gateScenario{job: newJob(s.namespace, "job", lockName, batchv1.NonIndexedCompletion)}
	if p.asController, err = client.New(config, client.Options{Scheme: env.Scheme()}); err != nil {
		return nil, err
	}
	p.scenario, err = newScenario(ctx, s, s.namespace)
	return p, err
}

func (s *testbed) removePolicies(ctx context.Context) error {
	for _, kind := range []client.Object{
		&admissionregistrationv1.MutatingAdmissionPolicyBinding{}, &admissionregistrationv1.ValidatingAdmissionPolicyBinding{}, &admissionregistrationv1.MutatingWebhookConfiguration{},
	} {
		if err := s.Client().DeleteAllOf(ctx, kind); err != nil && !meta.IsNoMatchError(err) {
			return err
		}
	}
	return s.AwaitPolicies(ctx)
}

// excludeAllNamespaces sets a scope that matches nothing. It leaves the webhook as it is.
func (s *testbed) excludeAllNamespaces(ctx context.Context) error {
	patch := client.RawPatch(types.MergePatchType, []byte(`{"spec": {"matchResources": {"namespaceSelector": {"matchLabels": {"locks": "enabled"}}}}}`))
	for _, name := range policy.Scoped {
		for _, binding := range []client.Object{&admissionregistrationv1.MutatingAdmissionPolicyBinding{}, &admissionregistrationv1.ValidatingAdmissionPolicyBinding{}} {
			binding.SetName(name)
			if err := s.Client().Patch(ctx, binding, patch); client.IgnoreNotFound(err) != nil && !meta.IsNoMatchError(err) {
				return err
			}
		}
	}
	return s.AwaitPolicies(ctx)
}

func (p *gateScenario) gatedJob(ctx context.Context, name string) error {
	j := p.job.DeepCopy()
	j.Name = name
	if err := p.Client().Create(ctx, j); err != nil {
		return err
	}
	if _, err := p.versions.first(ctx, "a suspended Job", jobVersion(j, func(j *batchv1.Job) bool { return hasCondition(j, batchv1.JobSuspended) })); err != nil {
		return err
	}
	resume := fmt.Appendf(nil, `{"spec": {"suspend": false, "template": {"metadata": {"annotations": {%q: "1"}}}}}`, v1alpha1.TokenAnnotation)
	if err := p.asController.Patch(ctx, j, client.RawPatch(types.MergePatchType, resume)); err != nil {
		return err
	}
	return p.complete(ctx, j)
}

func (p *gateScenario) unrelatedJob(ctx context.Context, name string) error {
	j := newJob(p.namespace, name, "", batchv1.NonIndexedCompletion)
	j.Annotations = map[string]string{"example.com/team": "payments"}
	if err := p.Client().Create(ctx, j); err != nil {
		return err
	}
	return p.complete(ctx, j)
}

// complete runs a Job's pod, and returns when both are deleted.
func (p *gateScenario) complete(ctx context.Context, j *batchv1.Job) error {
	pod, err := p.runPod(ctx, j)
	if err != nil {
		return err
	}
	if _, err := p.versions.first(ctx, "a ready Job", jobVersion(j, isReady)); err != nil {
		return err
	}
	if err := errors.Join(p.bind(ctx, pod), p.setSucceeded(ctx, pod)); err != nil {
		return err
	}
	if _, err := p.versions.first(ctx, "a complete Job", jobVersion(j, isComplete)); err != nil {
		return err
	}
	if err := p.Client().Delete(ctx, j, client.PropagationPolicy(metav1.DeletePropagationBackground)); err != nil {
		return err
	}
	_, err = p.versions.first(ctx, "the deletion of a pod", deletion(pod))
	return err
}

func (p *gateScenario) unrelatedPod(ctx context.Context, name string) error {
	pod := podWithoutLock(p.namespace, 0).(*corev1.Pod)
	pod.Name, pod.Annotations = name, map[string]string{"example.com/team": "payments"}
	return errors.Join(p.Client().Create(ctx, pod), p.bind(ctx, pod), p.setPodStatus(ctx, pod, corev1.PodRunning, corev1.ConditionTrue),
		p.setSucceeded(ctx, pod), p.Client().Delete(ctx, pod))
}

// bind assigns a pod to a nonexistent node of the same name. The pod garbage collector has not yet marked that node as
// missing.
func (p *gateScenario) bind(ctx context.Context, pod *corev1.Pod) error {
	return p.Client().SubResource("binding").Create(ctx, pod, &corev1.Binding{
		ObjectMeta: metav1.ObjectMeta{Name: pod.Name}, Target: corev1.ObjectReference{Kind: "Node", Name: pod.Name},
	})
}
