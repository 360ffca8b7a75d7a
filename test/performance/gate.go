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
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
)

// gateBatch is the number of objects that each control plane handles concurrently.
const gateBatch = 20

// gateWorkload takes one object from creation to deletion.
type gateWorkload struct {
	label  string
	repeat int // objects per sample
	run    func(g *gateScenario, ctx context.Context) error
}

var gateWorkloads = []gateWorkload{
	{"Gated Job", 2, (*gateScenario).gatedJob},
	{"Unrelated Job", 2, (*gateScenario).unrelatedJob},
	{"Unrelated pod", 6, (*gateScenario).unrelatedPod},
}

// gateScenario acts as the controller, so that control planes with and without policies get the same requests.
type gateScenario struct {
	*kubelet
	asController client.Client
	hasPolicies  bool
}

// measureGate measures the API server's CPU time per object with and without policies. The two control planes run
// concurrently, so other load affects them equally.
func measureGate(ctx context.Context, s *testbed) error {
	bare, err := s.withoutDistLock(ctx)
	if err := errors.Join(err, s.controller.Stop()); err != nil {
		return err
	}
	without, withoutErr := newGateScenario(ctx, bare, false)
	with, withErr := newGateScenario(ctx, s, true)
	if err := errors.Join(withoutErr, withErr); err != nil {
		return err
	}
	for _, w := range gateWorkloads {
		cpu, err := w.measure(ctx, []*gateScenario{without, with})
		if err != nil {
			return fmt.Errorf("%s: %w", w.label, err)
		}
		s.record(w.label, "Without policies, ms", ms(cpu[0]))
		s.record(w.label, "Added, ms", ms(cpu[1]-cpu[0]))
	}
	return nil
}

// measure returns each API server's CPU time per object, after one batch to warm up.
func (w gateWorkload) measure(ctx context.Context, scenarios []*gateScenario) ([]time.Duration, error) {
	batches := w.repeat * max(*samples/gateBatch, 1)
	before, cpu := make([]time.Duration, len(scenarios)), make([]time.Duration, len(scenarios))
	for batch := range 1 + batches {
		group, ctx := errgroup.WithContext(ctx)
		for i := range gateBatch * len(scenarios) {
			group.Go(func() error { return w.run(scenarios[i%len(scenarios)], ctx) })
		}
		if err := group.Wait(); err != nil {
			return nil, err
		}
		for i, g := range scenarios {
			now, err := cpuTime(g.APIServer.PID())
			if err != nil {
				return nil, err
			}
			if batch == 0 {
				before[i] = now
			}
			cpu[i] = (now - before[i]) / time.Duration(batches*gateBatch)
		}
	}
	return cpu, nil
}

func newGateScenario(ctx context.Context, s *testbed, hasPolicies bool) (*gateScenario, error) {
	config, err := s.ControllerConfig(ctx)
	if err != nil {
		return nil, err
	}
	g := &gateScenario{hasPolicies: hasPolicies}
	if g.asController, err = client.New(config, client.Options{Scheme: env.Scheme()}); err != nil {
		return nil, err
	}
	g.kubelet, err = newKubelet(ctx, s)
	return g, err
}

func (g *gateScenario) gatedJob(ctx context.Context) error {
	j := newJob(g.namespace, "", lockName)
	j.GenerateName = "gated-"
	if !g.hasPolicies { // as the gate would store it
		j.Spec.Suspend = new(true)
		j.Spec.PodReplacementPolicy = new(batchv1.Failed)
	}
	if err := g.Client().Create(ctx, j); err != nil {
		return err
	}
	if _, err := g.awaitJob(ctx, j, "suspended", isAcknowledged); err != nil {
		return err
	}
	resume := fmt.Appendf(nil, `{"spec": {"suspend": false, "template": {"metadata": {"annotations": {%q: "1"}}}}}`, v1alpha1.TokenAnnotation)
	if err := g.asController.Patch(ctx, j, client.RawPatch(types.MergePatchType, resume)); err != nil {
		return err
	}
	return g.runJob(ctx, j)
}

// unrelated returns the metadata of an object that has nothing to do with DistLock.
func (g *gateScenario) unrelated() metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: g.namespace, GenerateName: "unrelated-", Annotations: map[string]string{"example.com/team": "payments"}}
}

func (g *gateScenario) unrelatedJob(ctx context.Context) error {
	j := newJob("", "", "")
	j.ObjectMeta = g.unrelated()
	if err := g.Client().Create(ctx, j); err != nil {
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
	if err := g.bind(ctx, pod); err != nil {
		return err
	}
	if _, _, err := g.complete(ctx, j, pod); err != nil {
		return err
	}
	if err := g.Client().Delete(ctx, j, inBackground); err != nil {
		return err
	}
	_, err = g.first(ctx, "the deletion of a pod", func(v version) bool {
		return v.Type == watch.Deleted && v.Object.(client.Object).GetUID() == pod.UID
	})
	return err
}

func (g *gateScenario) unrelatedPod(ctx context.Context) error {
	pod := &corev1.Pod{ObjectMeta: g.unrelated(), Spec: newJob("", "", "").Spec.Template.Spec}
	return errors.Join(
		g.Client().Create(ctx, pod),
		g.bind(ctx, pod),
		g.setPodStatus(ctx, pod, corev1.PodRunning, corev1.ConditionTrue),
		g.setPodStatus(ctx, pod, corev1.PodSucceeded, corev1.ConditionFalse),
		g.Client().Delete(ctx, pod),
	)
}

// bind assigns a pod to a nonexistent node of the same name. The pod garbage collector has not yet marked that node as
// missing.
func (g *gateScenario) bind(ctx context.Context, pod *corev1.Pod) error {
	return g.Client().SubResource("binding").Create(ctx, pod, &corev1.Binding{
		ObjectMeta: metav1.ObjectMeta{Name: pod.Name}, Target: corev1.ObjectReference{Kind: "Node", Name: pod.Name},
	})
}
