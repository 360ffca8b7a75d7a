// Package runcontext passes settings from kubectl distlock run to package lock, which has no options for them.
package runcontext

import (
	"context"
	"time"

	"github.com/distlock-dev/distlock/internal/enclosing"
)

// Settings apply to the acquisitions with a context.
type Settings struct {
	// DefaultLease, unless it is zero, replaces the default of a lock's spec.leaseDurationSeconds.
	DefaultLease time.Duration
	// Enclosing, unless it is nil, replaces the enclosing holds that the environment names.
	Enclosing enclosing.Holds
}

type contextKey struct{}

// New returns a context with the settings.
func New(ctx context.Context, s Settings) context.Context {
	return context.WithValue(ctx, contextKey{}, s)
}

// From returns the settings from New, or the zero value.
func From(ctx context.Context) Settings {
	s, _ := ctx.Value(contextKey{}).(Settings)
	return s
}
