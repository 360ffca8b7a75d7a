package inspect_test

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/load"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// distantNetwork has a round trip of 40 ms.
type distantNetwork struct{ next http.RoundTripper }

func (n distantNetwork) RoundTrip(req *http.Request) (*http.Response, error) {
	<-time.After(20 * time.Millisecond)
	response, err := n.next.RoundTrip(req)
	<-time.After(20 * time.Millisecond)
	return response, err
}

// distantClient returns the client of a user's workstation.
func distantClient(t *testing.T, s *locktest.Server) inspect.Client {
	scheme := runtime.NewScheme()
	fixture.Must(t, v1alpha1.AddToScheme(scheme))
	mapper := meta.NewDefaultRESTMapper(nil)
	mapper.Add(v1alpha1.GroupVersion.WithKind("DistLock"), meta.RESTScopeNamespace)
	config := s.Config()
	config.QPS = -1
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return distantNetwork{next} })
	c, err := client.New(config, client.Options{Scheme: scheme, Mapper: mapper})
	fixture.Must(t, err)
	return inspect.Client{Client: c}
}

// A revocation gets through between the writes of a semaphore with 15 requests per second.
func TestRevoke_BusyLock(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		s := locktest.New(t)
		s.Apply("a", v1alpha1.DistLockSpec{Capacity: new(int32(50))})
		for range 10 {
			s.Hold("a", lock.Lease(time.Hour))
		}
		c, l := distantClient(t, s), &v1alpha1.DistLock{}
		fixture.Must(t, c.Get(t.Context(), client.ObjectKey{Namespace: "default", Name: "a"}, l))
		w := &load.Workload{Clients: []*lock.Client{s.Client(), s.Client()}, Lock: "a", MinWork: 200 * time.Millisecond, ExtraWork: 800 * time.Millisecond, Timeout: 10 * time.Second, Period: time.Hour}
		ctx, stop := context.WithCancel(t.Context())
		var traffic sync.WaitGroup
		traffic.Go(func() { w.Arrive(ctx, 15) })
		for _, h := range l.Status.Holders {
			<-time.After(time.Second)
			if err := c.Revoke(t.Context(), l, h, false); err != nil {
				t.Error(err)
			}
		}
		stop()
		traffic.Wait()
	})
}

// Conflicts are retried for 30 seconds, or until the context ends.
func TestRetryConflicts_GivesUp(t *testing.T) {
	conflict := apierrors.NewConflict(v1alpha1.GroupVersion.WithResource("distlocks").GroupResource(), "a", errors.New("modified"))
	for timeout, want := range map[time.Duration]time.Duration{time.Hour: 30 * time.Second, 5 * time.Second: 5 * time.Second} {
		virtualtime.Run(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			began := time.Now()
			err := inspect.RetryConflicts(ctx, func() error { return conflict })
			if took := time.Since(began); !apierrors.IsConflict(err) || took.Round(time.Second) != want {
				t.Errorf("after %s instead of %s: %v", took, want, err)
			}
		})
	}
}
