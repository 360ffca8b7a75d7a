package main

import (
	"context"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/compat"
)

// baselineVersion is the name, such as 0.3.0, of the version that hack/bench.sh checks out.
var baselineVersion = compat.Latest().Name

// product is what a testbed runs: a version of DistLock, or something to compare it with.
type product struct {
	label   string
	suffix  string // of the names of its series
	tree    string // with its manifests and controller, relative to the repository
	connect func(config *rest.Config, namespace string) (locker, error)
	// prepare, if set, changes the installation of DistLock after the start.
	prepare func(*testbed, context.Context) error
}

var (
	current = &product{label: "DistLock", connect: func(config *rest.Config, namespace string) (locker, error) {
		return newLocker(config, namespace)
	}}
	// baseline has a client only if testdata/linked.go is part of the program.
	baseline = &product{label: "DistLock " + baselineVersion, suffix: "-baseline", tree: "bin/_baseline/tree"}
	// bare has neither the policies nor the controller.
	bare = &product{label: "No queue", suffix: "-bare", prepare: (*testbed).uninstall}
	// outOfScope has a scope that matches no namespace.
	outOfScope = &product{suffix: "-out-of-scope", prepare: (*testbed).excludeAllNamespaces}
)

// withBaseline returns s, followed by a testbed for the baseline if that is available. The first call starts it.
func (s *testbed) withBaseline(ctx context.Context) ([]*testbed, error) {
	webhook, err := s.NeedsWebhook()
	if err != nil {
		return nil, err
	}
	if webhook || baseline.connect == nil {
		progressf("skipping %s, which requires make bench, a full clone and Kubernetes 1.36 or later", baseline.label)
		return []*testbed{s}, nil
	}
	if s.baseline == nil {
		if s.baseline, err = s.alongside(ctx, baseline); err != nil {
			return nil, err
		}
	}
	return []*testbed{s, s.baseline}, nil
}

// uninstall stops the controller and disables the policies.
func (s *testbed) uninstall(ctx context.Context) error {
	s.controller.Stop(grace)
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
