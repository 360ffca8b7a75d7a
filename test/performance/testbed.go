package main

import (
	"context"
	"errors"
	"os"
	"slices"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/client-go/discovery"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/test/framework/slowetcd"
)

// testbed is a control plane on which DistLock is installed and its controller runs, with a namespace for the
// measurements.
type testbed struct {
	*env.Env
	*results
	phase      string
	version    checkout
	controller *faults.Replica
	namespace  string
	etcdURL    string         // with the same latency as for the API server
	cleanups   []func() error // what stop calls, in reverse order
}

// phaseOptions has the options of the phases that need any. The others act as the kubelet themselves.
var phaseOptions = map[string][]func(*cluster.Options){
	"rounds": {logRequests},
	"kueue":  {logRequests},
	"gate":   {logRequests},
	"size":   {logRequests},
	"scale":  {logRequests},
	"kills":  {logRequests},
	"batch":  {env.Pods},
}

// logRequests enables the request log, which awaitQuiet needs. It would slow the other phases, and distort a profile.
func logRequests(o *cluster.Options) { o.APIServerArgs = []string{"--vmodule=httplog=3"} }

// checkout is a version of DistLock.
type checkout struct {
	tree string
	// controller is the path of its program. If that is empty, this tree's controller is built.
	controller string
}

// newTestbed starts a testbed for a phase.
func newTestbed(ctx context.Context, r *results, phase string) (*testbed, error) {
	root, err := assets.Root()
	if err != nil {
		return nil, err
	}
	return newTestbedOf(ctx, checkout{tree: root}, r, phase)
}

func newTestbedOf(ctx context.Context, version checkout, r *results, phase string) (*testbed, error) {
	s := &testbed{results: r, phase: phase, version: version}
	proxyEtcd := func(o *cluster.Options) { o.EtcdProxy = s.delayWrites }
	e, err := env.StartFrom(ctx, version.tree, append(slices.Clone(phaseOptions[phase]), proxyEtcd)...)
	if err != nil {
		return nil, errors.Join(err, s.stop())
	}
	s.Env = e
	s.cleanups = append(s.cleanups, e.Stop)
	if err := s.setUp(ctx); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	return s, nil
}

// delayWrites returns the URL at which etcd has the requested latency.
func (s *testbed) delayWrites(etcd string) string {
	s.etcdURL = etcd
	if *slowWrites {
		proxy := slowetcd.Start(etcd)
		s.etcdURL = proxy.URL
		s.cleanups = append(s.cleanups, proxy.Stop)
	}
	return s.etcdURL
}

func (s *testbed) setUp(ctx context.Context) error {
	version, err := discovery.NewDiscoveryClientForConfigOrDie(s.Config()).ServerVersion()
	if err != nil {
		return err
	}
	s.kubernetes = version.GitVersion
	if s.namespace, err = s.newNamespace(ctx); err != nil {
		return err
	}
	s.controller, err = s.startReplica(ctx)
	return err
}

// startReplica starts a controller that stops with the testbed, and does not wait for it.
func (s *testbed) startReplica(ctx context.Context) (*faults.Replica, error) {
	r, err := faults.NewReplica(ctx, s.Cluster, faults.ReplicaOptions{Path: s.version.controller, Flags: []string{env.WithoutWebhook}})
	if err != nil {
		return nil, err
	}
	s.cleanups = append(s.cleanups, r.Stop)
	err = r.Start(ctx)
	return r, err
}

// withoutDistLock starts another testbed, which has neither the policies nor the controller, and stops with s.
func (s *testbed) withoutDistLock(ctx context.Context) (*testbed, error) {
	other, err := newTestbed(ctx, s.results, s.phase)
	if err != nil {
		return nil, err
	}
	s.cleanups = append(s.cleanups, other.stop)
	for _, kind := range []client.Object{
		&admissionregistrationv1.MutatingAdmissionPolicyBinding{},
		&admissionregistrationv1.ValidatingAdmissionPolicyBinding{},
		&admissionregistrationv1.MutatingWebhookConfiguration{},
	} {
		if err := other.Client().DeleteAllOf(ctx, kind); err != nil && !meta.IsNoMatchError(err) {
			return nil, err
		}
	}
	return other, errors.Join(other.controller.Stop(), other.AwaitPolicies(ctx))
}

// stop ends the control plane, and everything that was started with it.
func (s *testbed) stop() (err error) {
	for _, cleanup := range slices.Backward(s.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}

// awaitQuiet waits for a pause in the API server's request log.
func (s *testbed) awaitQuiet(ctx context.Context) error {
	return awaitSteady(ctx, quietRequests, 0, func() (int64, error) {
		log, err := os.Stat(s.APIServer.LogFile)
		if err != nil {
			return 0, err
		}
		return log.Size(), nil
	})
}
