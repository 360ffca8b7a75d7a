package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/google/pprof/profile"
	"golang.org/x/sync/errgroup"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery"
)

// policyPackages is the prefix of the API server's packages that match and evaluate admission policies.
const policyPackages = "k8s.io/apiserver/pkg/admission/plugin/policy/"

// profileSamplesPerN scales -n to profile samples. With the default, a share of 4% has a standard error of 0.3 points.
const profileSamplesPerN = 20

var profiledWorkloads = []gateWorkload{
	{label: "Unrelated Job", run: (*gateScenario).unrelatedJob},
	{label: "Lease write", run: (*gateScenario).renewLease},
	{label: "Unrelated pod", run: (*gateScenario).unrelatedPod}, // last, because it keeps the pod garbage collector busy
}

// measurePolicies measures the share of the API server's CPU time that policy code takes for other workloads. It uses a
// profile, because the noise of a timing exceeds that share.
func measurePolicies(ctx context.Context, s *testbed) error {
	if err := s.controller.Stop(); err != nil {
		return err
	}
	for _, w := range profiledWorkloads {
		share, err := w.policyShare(ctx, s)
		if err != nil {
			return fmt.Errorf("%s: %w", w.label, err)
		}
		s.record(w.label, "Policy code, % of CPU time", share)
	}
	return nil
}

// policyShare repeats a workload while it profiles the API server, and returns the percentage of samples in policy code.
func (w gateWorkload) policyShare(ctx context.Context, s *testbed) (float64, error) {
	group, ctx := errgroup.WithContext(ctx)
	g, err := newGateScenario(ctx, s, true) // its watches end with this workload
	if err != nil {
		return 0, err
	}
	profiling, finish := context.WithCancel(ctx)
	defer finish()
	for range gateBatch {
		group.Go(func() (err error) {
			for err == nil && profiling.Err() == nil {
				err = w.run(g, ctx)
			}
			return err
		})
	}
	var inPolicies, total int64
	group.Go(func() error {
		defer finish()
		for total < int64(*samples*profileSamplesPerN) {
			p, err := g.profile(ctx)
			if err != nil {
				return err
			}
			for _, sample := range p.Sample {
				total += sample.Value[0]
				if slices.ContainsFunc(sample.Location, isPolicyCode) {
					inPolicies += sample.Value[0]
				}
			}
		}
		return nil
	})
	err = group.Wait()
	return 100 * float64(inPolicies) / float64(total), err
}

func isPolicyCode(l *profile.Location) bool {
	return slices.ContainsFunc(l.Line, func(line profile.Line) bool { return strings.HasPrefix(line.Function.Name, policyPackages) })
}

// profile returns the API server's CPU profile for the next five seconds.
func (s *testbed) profile(ctx context.Context) (*profile.Profile, error) {
	raw, err := discovery.NewDiscoveryClientForConfigOrDie(s.Config()).RESTClient().Get().
		AbsPath("/debug/pprof/profile").Param("seconds", "5").DoRaw(ctx)
	if err != nil {
		return nil, err
	}
	return profile.ParseData(raw)
}

// renewLease creates a Lease and renews it many times, as a node does.
func (g *gateScenario) renewLease(ctx context.Context) error {
	lease := &coordinationv1.Lease{ObjectMeta: g.unrelated()}
	err := g.Client().Create(ctx, lease)
	for i := 0; i < 100 && err == nil; i++ {
		lease.Spec.RenewTime = new(metav1.NowMicro())
		err = g.Client().Update(ctx, lease)
	}
	return err
}
