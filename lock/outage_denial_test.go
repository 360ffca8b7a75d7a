package lock_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
)

// rbacDenial is the response of an API server that has not loaded its RBAC rules, or whose rules deny the request.
const rbacDenial = `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Forbidden","code":403,` +
	`"message":"distlocks.distlock.dev is forbidden: User \"app\" cannot get resource \"distlocks\""}`

// restarting refuses connections, then denies every request, and then works.
func restarting(down, denying time.Duration) handler {
	began := time.Now()
	return func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		switch since := time.Since(began); {
		case since < down:
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		case since < down+denying:
			denial := answered(req, http.StatusForbidden, http.Header{"Content-Type": {"application/json"}})
			denial.Body = io.NopCloser(strings.NewReader(rbacDenial))
			return denial, nil
		}
		return next.RoundTrip(req)
	}
}

// Calls that wait through an outage also wait through the denials of the starting API server. A lack of permission is
// reported at once, or soon after the outage.
func TestOutage_StartingServerDenies(t *testing.T) {
	t.Parallel()
	work := func(context.Context, *lock.Hold) error { return nil }
	calls := map[string]func(context.Context, *program) error{
		"Do with Wait": func(ctx context.Context, p *program) error { return p.Do(ctx, "ledger", work, lock.Wait(time.Minute)) },
		"Lead":         func(ctx context.Context, p *program) error { return p.Lead(ctx, "ledger", work) },
		"Lead with Wait": func(ctx context.Context, p *program) error {
			return p.Lead(ctx, "ledger", work, lock.Wait(time.Minute))
		},
	}
	for name, c := range map[string]struct {
		down, denying, within time.Duration
		denied                bool
	}{
		"a restart":                     {down: 3 * time.Second, denying: 4 * time.Second, within: 12 * time.Second},
		"no permission":                 {denying: time.Hour, denied: true},
		"no permission after a restart": {down: 3 * time.Second, denying: time.Hour, within: 20 * time.Second, denied: true},
	} {
		for callName, call := range calls {
			t.Run(name+"/"+callName, func(t *testing.T) {
				t.Parallel()
				onVirtualTime(t, func(t *testing.T, ns string) {
					lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
					p := newProgram(t, ns)
					p.behave(restarting(c.down, c.denying))
					began := time.Now()
					err := call(t.Context(), p)
					if took := time.Since(began); (err != nil) != c.denied || took > c.within {
						t.Fatalf("got %v after %s", err, took)
					}
					if c.denied && !strings.Contains(err.Error(), "bind the ClusterRole") {
						t.Errorf("the error has no remedy: %v", err)
					}
				})
			})
		}
	}
}
