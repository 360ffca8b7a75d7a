package integration_test

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// freeze adds the pause freeze to a lock that has a holder, and waits until that pause heads the stored queue.
func freeze(t *testing.T, ns, lock string) *v1alpha1.LockClaim {
	t.Helper()
	pause := protocol.PauseClaim(client.ObjectKey{Namespace: ns, Name: lock}, "freeze", "release freeze")
	fixture.Must(t, admin.Create(t.Context(), pause))
	untilLock(t, ns, lock, "paused", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Queue) > 0 && l.Status.Queue[0].Ref.Name == pause.Name
	})
	return pause
}

// A multi-lock Job gives up its partial hold once a pause holds its other lock, so that other Jobs can run. It runs after the resume.
func TestPause_FreesOtherLockOfMultiLockJob(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "db")
	lockIn(t, ns, "migrations", v1alpha1.DistLockSpec{Capacity: new(int32(1))})
	export, otherMigration := podOf(t, jobOn(t, ns, "export", "db")), podOf(t, jobOn(t, ns, "other-migration", "migrations"))
	migration := jobOn(t, ns, "migration", "db,migrations", withRequest(v1alpha1.AheadAnnotation, "10m"))
	untilLock(t, ns, "db", "awaited", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	setPhase(t, export, corev1.PodSucceeded)
	untilLock(t, ns, "db", "collected", heldBy(migration))
	pause := freeze(t, ns, "migrations")
	next := jobOn(t, ns, "next-export", "db")
	setPhase(t, otherMigration, corev1.PodSucceeded)
	setPhase(t, podOf(t, next), corev1.PodSucceeded)
	untilFree(t, ns, "db")
	if pods := podsOf(t, migration); len(pods) > 0 {
		t.Errorf("the migration is running during the pause: %s", pods[0].Name)
	}
	fixture.Must(t, admin.Delete(t.Context(), pause))
	setPhase(t, podOf(t, migration), corev1.PodSucceeded)
	untilFree(t, ns, "migrations")
}

// A hotfix that names a waiting pause is stored ahead of an earlier waiter, and a newer Job of its group does not supersede it. It
// runs during the pause, and the others follow in their order.
func TestPause_HotfixComesFirst(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "prod")
	holder := podOf(t, jobOn(t, ns, "holder", "prod"))
	earlier := jobOn(t, ns, "earlier", "prod")
	pause := freeze(t, ns, "prod")
	group := withRequest(v1alpha1.SupersedeAnnotation, "app")
	hotfix := jobOn(t, ns, "hotfix", "prod", group, withRequest(v1alpha1.DuringPauseAnnotation, "freeze"))
	newer := jobOn(t, ns, "newer", "prod", group)
	queue := untilLock(t, ns, "prod", "awaited by all", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 4 }).Status.Queue
	jobs := []*batchv1.Job{hotfix, earlier, newer}
	for i, j := range jobs {
		if got := queue[i+1].Ref.Name; got != j.Name {
			t.Fatalf("position %d has %s, want %s", i+1, got, j.Name)
		}
	}
	setPhase(t, holder, corev1.PodSucceeded)
	setPhase(t, podOf(t, hotfix), corev1.PodSucceeded)
	untilLock(t, ns, "prod", "held only by the pause", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && len(l.Status.Queue) == 2
	})
	fixture.Must(t, admin.Delete(t.Context(), pause))
	for _, j := range jobs[1:] {
		setPhase(t, podOf(t, j), corev1.PodSucceeded)
	}
	untilFree(t, ns, "prod")
}
