package backend

// The watches take some seconds to notice an outage. Details that are read meanwhile lack their history or pods. They
// must not replace the last good ones, which the page keeps until the outage ends.

import (
	"context"
	"sync/atomic"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
)

// outageDetector records whether one of the requests for an answer has met an outage.
type outageDetector struct {
	client.Client
	occurred atomic.Bool
}

// Get implements client.Client.
func (d *outageDetector) Get(ctx context.Context, key client.ObjectKey, into client.Object, opts ...client.GetOption) error {
	return d.record(d.Client.Get(ctx, key, into, opts...))
}

// List implements client.Client.
func (d *outageDetector) List(ctx context.Context, into client.ObjectList, opts ...client.ListOption) error {
	return d.record(d.Client.List(ctx, into, opts...))
}

// Create implements client.Client.
func (d *outageDetector) Create(ctx context.Context, o client.Object, opts ...client.CreateOption) error {
	return d.record(d.Client.Create(ctx, o, opts...))
}

func (d *outageDetector) record(err error) error {
	if err != nil && (inspect.IsTransient(err) || apierrors.IsUnauthorized(err)) {
		d.occurred.Store(true)
	}
	return err
}

// explain returns the error for an answer that has failed.
func (d *outageDetector) explain(err error) error {
	if d.occurred.Load() {
		return ui.OutageError{Err: inspect.ExplainOutage(err)}
	}
	return inspect.ExplainOutage(err)
}
