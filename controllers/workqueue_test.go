package controllers

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/distlock-dev/distlock/controllers/internal/fair"
	"github.com/distlock-dev/distlock/controllers/internal/reconciler"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// The locks of one namespace can occupy only some workers, even if they become due together.
func TestLockQueue_SlowNamespace(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		q := newLockQueue("", workqueue.DefaultTypedItemBasedRateLimiter[reconcile.Request](), func() bool { return true },
			func(lock types.NamespacedName) fair.Class { return fair.Class{Namespace: lock.Namespace} })
		defer q.ShutDown()
		served := make(chan string, 1000)
		for range reconciler.Workers {
			go func() {
				for lock, stopped := q.Get(); !stopped; lock, stopped = q.Get() {
					served <- lock.Namespace
					if lock.Namespace == "slow" {
						<-time.After(time.Minute)
					}
					q.Done(lock)
				}
			}()
		}
		const backlog = 5 * reconciler.WorkersPerNamespace
		for i := range backlog {
			q.AddAfter(reconcile.Request{NamespacedName: types.NamespacedName{Namespace: "slow", Name: fmt.Sprint(i)}}, time.Second)
		}
		q.AddAfter(reconcile.Request{NamespacedName: types.NamespacedName{Namespace: "other"}}, 2*time.Second)
		<-time.After(3 * time.Second)
		synctest.Wait()
		if len(served) != reconciler.WorkersPerNamespace+1 {
			t.Errorf("%d locks were served, want the limit and the other namespace's", len(served))
		}
		<-time.After(5 * time.Minute)
		synctest.Wait()
		if len(served) != backlog+1 {
			t.Errorf("%d of %d locks were served in five rounds", len(served), backlog+1)
		}
	})
}
