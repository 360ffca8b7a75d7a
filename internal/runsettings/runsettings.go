// Package runsettings has the option of package lock that only kubectl distlock run uses. It is declared here so that it
// is not part of the public API.
package runsettings

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
)

// Settings apply to one acquisition. The options of package lock embed them.
type Settings struct {
	// DefaultLease, unless it is zero, applies if neither the request nor the lock sets another lease.
	DefaultLease time.Duration
	// Enclosing, unless it is nil, replaces the enclosing holds that the environment names.
	Enclosing enclosing.Holds
	// Attribution says who acquires the lock and why. It must be within the limits of the schema.
	Attribution v1alpha1.Attribution
}

func (s *Settings) replace(with Settings) { *s = with }

// Option returns the option that applies the settings, as in Option[lock.Option](settings). It replaces the reason and
// the link of an earlier option.
func Option[O ~func(T) error, T interface{ replace(Settings) }](s Settings) O {
	return func(options T) error {
		options.replace(s)
		return nil
	}
}
