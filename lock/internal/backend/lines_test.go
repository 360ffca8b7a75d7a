package backend

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A flood of requests for a large, busy semaphore stays in the client once grants are late. Its claims would slow the
// writes until the holders cannot renew.
func TestLine_FloodOfBusySemaphore(t *testing.T) {
	withIdleBackend(t, func(t *testing.T, b *Backend) {
		line := b.Line("a")
		line.Join(time.Time{}, 0, true)
		observeTurnover(b, "a")
		queued := 0
		for range 300 {
			select {
			case <-line.Join(time.Time{}, 0, true).MayQueue():
				queued++
			default:
			}
		}
		if queued > v1alpha1.MaxQueue {
			t.Errorf("%d requests have joined the queue, want at most %d", queued, v1alpha1.MaxQueue)
		}
	})
}

// observeTurnover shows a client a large semaphore whose holders, of another client, are replaced ten times per second.
func observeTurnover(b *Backend, name string) {
	const holders = 8
	for version := 1; version <= 5; version++ {
		lock := &v1alpha1.DistLock{
			ObjectMeta: metav1.ObjectMeta{Name: name, ResourceVersion: strconv.Itoa(version)},
			Spec:       v1alpha1.DistLockSpec{Capacity: new(int32(256))},
			Status:     v1alpha1.DistLockStatus{FencingToken: int64(version), LastClient: "other"},
		}
		for i := range holders {
			h := v1alpha1.Hold{Owner: fmt.Sprint(version, "-", i), Mode: v1alpha1.Shared, Permits: 1, FencingToken: int64(version)}
			h.AcquireTime.Time = time.Now()
			lock.Status.Holders = append(lock.Status.Holders, h)
		}
		<-time.After(100 * time.Millisecond)
		b.View(name).Observe(lock)
	}
}
