//go:build unix

package run

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/claimant"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
)

// Only a pod without a wait flag retries. The limit covers the connection, and not the time in the queue.
func TestUntilConnected_Limits(t *testing.T) {
	const queued = 5 * time.Hour
	for name, c := range map[string]struct {
		inPod   bool
		flags   claimant.LockFlags
		refused time.Duration
		remedy  string // empty if the lock is acquired
		within  time.Duration
	}{
		"late network":  {inPod: true, refused: time.Minute, within: time.Minute + 5*time.Second + queued},
		"no network":    {inPod: true, refused: time.Hour, remedy: "longer than 2m0s, set --wait", within: networkTimeout + 5*time.Second},
		"no-wait":       {inPod: true, flags: claimant.LockFlags{NoWait: true}, refused: time.Second, remedy: "--wait instead of --no-wait"},
		"outside a pod": {refused: time.Second, remedy: "set --wait"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("KUBERNETES_SERVICE_HOST", "")
			t.Setenv(claimant.PodEnv, "")
			if c.inPod {
				t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
			}
			virtualtime.Run(t, func(t *testing.T) {
				began, messages := time.Now(), 0
				acquire := func(context.Context) (*lock.Hold, error) {
					if time.Since(began) < c.refused {
						return nil, &url.Error{Op: "Get", Err: syscall.ECONNREFUSED}
					}
					<-time.After(queued)
					return &lock.Hold{}, nil
				}
				_, err := untilConnected(&runOptions{LockFlags: c.flags}, func(string, ...any) { messages++ }, acquire)(t.Context())
				switch {
				case c.remedy == "" && err != nil, c.remedy != "" && (!errors.Is(err, syscall.ECONNREFUSED) || !strings.Contains(err.Error(), c.remedy)):
					t.Errorf("got %v", err)
				case time.Since(began) > c.within:
					t.Errorf("returned after %s", time.Since(began))
				case (messages == 1) != (c.within > 0):
					t.Errorf("printed %d messages", messages)
				}
			})
		})
	}
}
