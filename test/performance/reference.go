package main

import (
	"context"
	"fmt"
	"net"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
)

// withOwnConnection gives a client a separate connection. client-go opens one for each dialer.
func withOwnConnection(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Dial = (&net.Dialer{}).DialContext
	return config
}

// referenceLease measures Lease updates as a reference, because they are the cheapest possible lock write. It uses JSON,
// as custom resources do.
type referenceLease struct {
	leases  coordinationclient.LeaseInterface
	lease   *coordinationv1.Lease
	samples []time.Duration
}

func newReferenceLease(ctx context.Context, s *testbed, namespace string) (*referenceLease, error) {
	config := withOwnConnection(s.Config())
	config.ContentType, config.AcceptContentTypes = runtime.ContentTypeJSON, runtime.ContentTypeJSON
	c, err := coordinationclient.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	f := &referenceLease{leases: c.Leases(namespace)}
	f.lease, err = f.leases.Create(ctx, &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: "floor"},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: new("bench"), LeaseDurationSeconds: new(int32(15)), AcquireTime: new(metav1.NowMicro())},
	}, metav1.CreateOptions{})
	return f, err
}

// sample renews the Lease once.
func (f *referenceLease) sample(ctx context.Context) error {
	sent := metav1.NowMicro()
	f.lease.Spec.RenewTime = &sent
	stored, err := f.leases.Update(ctx, f.lease, metav1.UpdateOptions{})
	if err != nil {
		return fmt.Errorf("updating the Lease: %w", err)
	}
	f.lease, f.samples = stored, append(f.samples, time.Since(sent.Time))
	return nil
}

// rate returns the updates per second over n sequential updates.
func (f *referenceLease) rate(ctx context.Context, n int) (float64, error) {
	began := time.Now()
	for range n {
		if err := f.sample(ctx); err != nil {
			return 0, err
		}
	}
	return float64(n) / time.Since(began).Seconds(), nil
}
