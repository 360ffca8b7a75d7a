package policies

import (
	"context"
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	clientevents "k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
)

// Before Kubernetes 1.36, the check queries the API server for the gate's policy kinds, and retries if that fails.
func TestPolicyWatch_SurvivesOutage(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	looked := make(chan int, 1)
	w := &Watch{
		cluster: emptyCache{Reader: fake.NewClientBuilder().WithScheme(clientgoscheme.Scheme).Build()},
		kinds:   &failsOnceMapper{},
		changed: NewSignal(),
		options: Options{
			Events: clientevents.NewFakeRecorder(1), Subject: &corev1.ObjectReference{Kind: "Pod", Name: "controller"},
			Count: func(faults int) { looked <- faults },
		},
	}
	ended := make(chan error, 1)
	go func() { ended <- w.Start(ctx) }()
	select {
	case faults := <-looked:
		if faults == 0 {
			t.Error("there is no webhook, and no fault was found")
		}
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	case err := <-ended:
		stop()
		t.Fatalf("the watch ended: %v", err)
	}
}

// emptyCache is a cache that contains no policies or webhooks.
type emptyCache struct {
	cache.Cache
	client.Reader
}

func (c emptyCache) Get(ctx context.Context, key client.ObjectKey, o client.Object, options ...client.GetOption) error {
	return c.Reader.Get(ctx, key, o, options...)
}

func (c emptyCache) List(ctx context.Context, list client.ObjectList, options ...client.ListOption) error {
	return c.Reader.List(ctx, list, options...)
}

// failsOnceMapper is a REST mapper that lacks the gate's policy kinds, and fails its first request.
type failsOnceMapper struct {
	meta.RESTMapper
	available bool
}

func (m *failsOnceMapper) RESTMapping(kind schema.GroupKind, _ ...string) (*meta.RESTMapping, error) {
	if !m.available {
		m.available = true
		return nil, errors.New("connection refused")
	}
	return nil, &meta.NoKindMatchError{GroupKind: kind}
}
