package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
)

// gateBatch is the number of objects that each control plane handles concurrently.
const gateBatch = 20

// gateWorkload takes one object from creation to deletion.
type gateWorkload struct {
	name, label string
	repeat      int // objects per sample
	run         func(g *gateScenario, ctx context.Context, name string) error
}

var gateWorkloads = []gateWorkload{
	{"job", "Gated Job", 2, (*gateScenario).gatedJob},
	{"other-job", "Unrelated Job", 2, (*gateScenario).unrelatedJob},
	{"other-pod", "Unrelated pod", 6, (*gateScenario).unrelatedPod},
}

// gateScenario acts as the controller, so that control planes with and without policies get the same requests.
type gateScenario struct {
	*kubelet
	asController client.Client
}

// measureGate measures the API server's CPU time per object without policies, and with those of each version. The
// control planes run concurrently, so other load affects them equally.
func measureGate(ctx context.Context, s *testbed) error {
	testbeds, err := s.withBaseline(ctx)
	if err != nil {
		return err
	}
	for _, p := range []*product{bare, outOfScope} {
		other, err := s.alongside(ctx, p)
		if err != nil {
			return err
		}
		testbeds = append(testbeds, other)
	}
	scenarios := make([]*gateScenario, len(testbeds))
	for i, on := range testbeds {
		if scenarios[i], err = newGateScenario(ctx, on); err != nil {
			return err
		}
	}
	for _, w := range gateWorkloads {
		scenarios := scenarios
		if w.name == "job" { // it would be rejected out of scope
			scenarios = scenarios[:len(scenarios)-1]
		}
		if err := w.measure(ctx, scenarios, w.repeat*max(s.n/gateBatch, 1)); err != nil {
			return fmt.Errorf("%s: %w", w.label, err)
		}
	}
	return nil
}

// measure records each API server's CPU time per object, after one batch to warm up.
func (w gateWorkload) measure(ctx context.Context, scenarios []*gateScenario, batches int) error {
	before := make([]time.Duration, len(scenarios))
	for batch := range 1 + batches {
		group, ctx := errgroup.WithContext(ctx)
		for i := range gateBatch * len(scenarios) {
			group.Go(func() error {
				return w.run(scenarios[i%len(scenarios)], ctx, fmt.Sprintf("%s-%d-%d", w.name, batch, i))
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
		for i, g := range scenarios {
			g.versions.forget()
			switch now, err := cpuTime(g.APIServer.PID()); {
			case err != nil:
				return err
			case batch == 0:
				before[i] = now
			case batch == batches:
				g.record("gate-"+w.name, ms(now-before[i])/float64(batches*gateBatch))
			}
		}
	}
	return nil
}

func newGateScenario(ctx context.Context, s *testbed) (*gateScenario, error) {
	s.controller.Stop(grace)
	config, err := s.ControllerConfig(ctx)
	if err != nil {
		return nil, err
	}
	g := &gateScenario{}
	if g.asController, err = client.New(config, client.Options{Scheme: env.Scheme()}); err != nil {
		return nil, err
	}
	g.kubelet, err = newKubelet(ctx, s, s.namespace)
	return g, err
}

func (g *gateScenario) gatedJob(ctx context.Context, name string) error {
	j := newJob(g.namespace, name, lockName)
	if g.product == bare {
		j.Spec.Suspend, j.Spec.PodReplacementPolicy = new(true), new(batchv1.Failed) // as the gate would store it
	}
	if err := g.create(ctx, j); err != nil {
		return err
	}
	if _, err := g.versions.first(ctx, "a suspended Job", jobVersion(j, isSuspended)); err != nil {
		return err
	}
	resume := fmt.Appendf(nil, `{"spec": {"suspend": false, "template": {"metadata": {"annotations": {%q: "1"}}}}}`, v1alpha1.TokenAnnotation)
	if err := g.asController.Patch(ctx, j, client.RawPatch(types.MergePatchType, resume)); err != nil {
		return err
	}
	return g.runJob(ctx, j)
}

func (g *gateScenario) unrelatedJob(ctx context.Context, name string) error {
	j := newJob(g.namespace, name, "")
	j.Annotations = map[string]string{"example.com/team": "payments"}
	if err := g.create(ctx, j); err != nil {
		return err
	}
	return g.runJob(ctx, j)
}

// runJob runs a Job's pod, and returns when both are deleted.
func (g *gateScenario) runJob(ctx context.Context, j *batchv1.Job) error {
	pod, err := g.runPod(ctx, j)
	if err != nil {
		return err
	}
	if err := errors.Join(g.awaitReady(ctx, j), g.bind(ctx, pod)); err != nil {
		return err
	}
	if _, _, err := g.complete(ctx, j, pod); err != nil {
		return err
	}
	if err := g.Client().Delete(ctx, j, inBackground); err != nil {
		return err
	}
	_, err = g.versions.first(ctx, "the deletion of a pod", deletion(pod))
	return err
}

func (g *gateScenario) unrelatedPod(ctx context.Context, name string) error {
	pod := podWithoutLock(g.namespace, name)
	pod.Annotations = map[string]string{"example.com/team": "payments"}
	return errors.Join(g.create(ctx, pod), g.bind(ctx, pod), g.setPodStatus(ctx, pod, corev1.PodRunning, corev1.ConditionTrue),
		g.setPodStatus(ctx, pod, corev1.PodSucceeded, corev1.ConditionFalse), g.Client().Delete(ctx, pod))
}

// bind assigns a pod to a nonexistent node of the same name. The pod garbage collector has not yet marked that node as
// missing.
func (g *gateScenario) bind(ctx context.Context, pod *corev1.Pod) error {
	return g.Client().SubResource("binding").Create(ctx, pod, &corev1.Binding{
		ObjectMeta: metav1.ObjectMeta{Name: pod.Name}, Target: corev1.ObjectReference{Kind: "Node", Name: pod.Name},
	})
}
