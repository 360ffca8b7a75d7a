package watches

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// scriptedServer ends each watch after the next of its durations, and sends one bookmark in it.
type scriptedServer struct {
	client.WithWatch
	latency   time.Duration // until each watch begins
	durations []time.Duration
	versions  []string // from which the watches began
}

func (s *scriptedServer) Watch(ctx context.Context, _ client.ObjectList, opts ...client.ListOption) (watch.Interface, error) {
	version := (&client.ListOptions{}).ApplyOptions(opts).Raw.ResourceVersion
	retry.Sleep(ctx, s.latency)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	end := time.After(s.durations[len(s.versions)])
	s.versions = append(s.versions, version)
	w := watch.NewRaceFreeFake()
	w.Action(watch.Bookmark, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{ResourceVersion: version + "0"}})
	go func() {
		defer w.Stop()
		select {
		case <-end:
		case <-ctx.Done():
		}
	}()
	return w, nil
}

// Only a watch that ends on time confirms the data, and the next one continues where it has ended.
func TestSeries_ConfirmsOnlyWatchesThatEndOnTime(t *testing.T) {
	for name, last := range map[string]time.Duration{"closed at once": 0, "closed early": time.Second, "hanging": time.Hour} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				began := time.Now()
				server := &scriptedServer{durations: []time.Duration{LivePeriod, LivePeriod, last}}
				var confirmed []time.Duration
				err := Series{
					Client: server, Kind: &v1alpha1.DistLockList{}, Period: LivePeriod,
					Confirm: func(at time.Time) { confirmed = append(confirmed, at.Sub(began)) },
				}.Run(t.Context(), "1")
				if took := time.Since(began); !errors.Is(err, ErrInterrupted) || took > 3*LivePeriod+lateness {
					t.Errorf("it ended after %s with %v", took, err)
				}
				if !slices.Equal(confirmed, []time.Duration{LivePeriod, 2 * LivePeriod}) || !slices.Equal(server.versions, []string{"1", "10", "100"}) {
					t.Errorf("it confirmed %v, and watched from %q", confirmed, server.versions)
				}
			})
		})
	}
}

// A watch that a slow API server begins late still counts, so that its caller does not add to the load by listing every
// object again. One that never begins is given up as soon as one that hangs.
func TestSeries_SlowStart(t *testing.T) {
	for latency, want := range map[time.Duration]int{5 * time.Second: 2, time.Hour: 0} {
		t.Run(latency.String(), func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				began := time.Now()
				server := &scriptedServer{latency: latency, durations: []time.Duration{LivePeriod, LivePeriod, 0}}
				confirmations := 0
				err := Series{
					Client: server, Kind: &v1alpha1.DistLockList{}, Period: LivePeriod,
					Confirm: func(time.Time) { confirmations++ },
				}.Run(t.Context(), "1")
				if err == nil || confirmations != want {
					t.Errorf("it ended with %v after %d confirmations, want %d", err, confirmations, want)
				}
				if took := time.Since(began); want == 0 && took > LivePeriod+lateness {
					t.Errorf("it gave up after %s", took)
				}
			})
		})
	}
}
