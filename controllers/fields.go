package controllers

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// These types forward each call to the current value of an exported field of Reconciler. Internal
// packages use them, so a field that is replaced after SetupWithManager still takes effect.
type (
	clockField  struct{ r *Reconciler }
	liveField   struct{ r *Reconciler }
	eventsField struct{ r *Reconciler }
	clientField struct {
		client.Client // for the methods that the controller doesn't call
		r             *Reconciler
	}
)

// Now forwards to Reconciler.Clock.
func (f clockField) Now() time.Time {
	return f.r.Clock.Now()
}

// Since forwards to Reconciler.Clock.
func (f clockField) Since(t time.Time) time.Duration {
	return f.r.Clock.Since(t)
}

// Get forwards to Reconciler.Live.
func (f liveField) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	return f.r.Live.Get(ctx, key, o, opts...)
}

// List forwards to Reconciler.Live.
func (f liveField) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	return f.r.Live.List(ctx, list, opts...)
}

// Eventf forwards to Reconciler.Events.
func (f eventsField) Eventf(regarding, related runtime.Object, eventType, reason, action, note string, args ...any) {
	f.r.Events.Eventf(regarding, related, eventType, reason, action, note, args...)
}

// Get forwards to Reconciler.Client.
func (f *clientField) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	return f.r.Client.Get(ctx, key, o, opts...)
}

// List forwards to Reconciler.Client.
func (f *clientField) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	return f.r.Client.List(ctx, list, opts...)
}

// Create forwards to Reconciler.Client.
func (f *clientField) Create(ctx context.Context, o client.Object, opts ...client.CreateOption) error {
	return f.r.Client.Create(ctx, o, opts...)
}

// Update forwards to Reconciler.Client.
func (f *clientField) Update(ctx context.Context, o client.Object, opts ...client.UpdateOption) error {
	return f.r.Client.Update(ctx, o, opts...)
}

// Patch forwards to Reconciler.Client.
func (f *clientField) Patch(ctx context.Context, o client.Object, patch client.Patch, opts ...client.PatchOption) error {
	return f.r.Client.Patch(ctx, o, patch, opts...)
}

// Delete forwards to Reconciler.Client.
func (f *clientField) Delete(ctx context.Context, o client.Object, opts ...client.DeleteOption) error {
	return f.r.Client.Delete(ctx, o, opts...)
}

// Status forwards to Reconciler.Client.
func (f *clientField) Status() client.SubResourceWriter {
	return f.r.Client.Status()
}
