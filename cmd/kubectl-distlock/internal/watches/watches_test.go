package watches

import (
	"context"
	"errors"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/watches/watchestest"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// reader records what a series passes on.
type reader struct {
	version   string // of the lock
	confirmed time.Time
}

// follow runs a series for a while, and returns the error that has ended it earlier.
func (r *reader) follow(t *testing.T, server *watchestest.Server, d time.Duration) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	s := Series{Client: server, Kind: &v1alpha1.DistLockList{}, Period: LivePeriod}
	s.Read = func(ctx context.Context) (string, error) {
		locks := &v1alpha1.DistLockList{}
		if err := server.List(ctx, locks); err != nil {
			return "", err
		}
		r.version = locks.Items[0].ResourceVersion
		return locks.ResourceVersion, nil
	}
	s.ReadVersion = s.CurrentVersion
	s.Handle = func(_ watch.EventType, o client.Object) error {
		r.version = o.GetResourceVersion()
		return nil
	}
	s.Confirm = func(at time.Time) { r.confirmed = at }
	err := s.Run(ctx)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// While its watches keep up, a collection is listed only once. That includes a slow API server, whose load more lists would raise.
func TestSeries_ListsOnce(t *testing.T) {
	for _, latency := range []time.Duration{0, 5 * time.Second} {
		virtualtime.Run(t, func(t *testing.T) {
			server := watchestest.NewServer()
			server.Latency = latency
			var r reader
			err := r.follow(t, server, time.Minute)
			if lists := server.Counts().FullLists; err != nil || lists != 1 {
				t.Errorf("latency %s: %d lists, error %v", latency, lists, err)
			}
			if age := time.Since(r.confirmed); age > 2*(LivePeriod+2*latency) {
				t.Errorf("latency %s: the last confirmation is %s old", latency, age)
			}
		})
	}
}

// A stalled watch cache sends bookmarks and ends its watches on time. They confirm nothing, and a list finds the change.
func TestSeries_StalledCache(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		server := watchestest.NewServer()
		server.SetFault(watchestest.StalledCache)
		changed := make(chan string, 1)
		time.AfterFunc(time.Second, func() { changed <- server.Change() })
		var r reader
		err := r.follow(t, server, 2*LivePeriod+time.Second)
		if want := <-changed; err != nil || r.version != want || !r.confirmed.IsZero() {
			t.Errorf("got %+v and error %v, want version %s and no confirmation", r, err, want)
		}
	})
}

// After a restore of etcd, the watch is ahead of the collection, and delivers nothing.
func TestSeries_RestoredCluster(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		server := watchestest.NewServer()
		restored := make(chan string, 1)
		time.AfterFunc(time.Second, func() { restored <- server.Restore() })
		var r reader
		err := r.follow(t, server, LivePeriod+time.Second)
		if want := <-restored; err != nil || r.version != want {
			t.Errorf("got %+v and error %v, want version %s", r, err, want)
		}
	})
}

// A watch that is closed early ends the series, so that its caller waits before the next request.
func TestSeries_ClosedWatch(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		server := watchestest.NewServer()
		time.AfterFunc(time.Second, func() { server.SetFault(watchestest.TunnelCloses) })
		if err := new(reader).follow(t, server, time.Minute); !errors.Is(err, errInterrupted) {
			t.Errorf("got %v", err)
		}
	})
}
