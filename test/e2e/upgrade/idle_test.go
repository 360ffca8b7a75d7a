package upgrade

// Every replica reconciles every lock. If two versions derive different statuses from the same objects, each write of one makes
// the other write again, several times a second, until the rollout ends. So a lock in which nothing happens must keep its
// resourceVersion while both versions are running.
//
// The locks reach their final state under a single replica, before the other version starts. Any later write is therefore a
// disagreement, and never a late step towards that state.
//
// No lock here has a waiting Job that names one of its pauses. The previous release does not store such a Job first.

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// logReconciles is the flag with which a replica logs the start and the end of each reconcile.
const logReconciles = "--zap-log-level=5"

// idleLocks are locks that no replica has a reason to write.
type idleLocks struct {
	t     *testing.T
	s     *releasedCluster
	shell func(string) (string, error)
	// last has the expected version of each lock, by name.
	last map[string]*v1alpha1.DistLock
	// history is the expected version of the history from addHistory.
	history *v1alpha1.LockHistory
}

// watchIdleLocks begins with a lock that is already in its final state.
func (s *releasedCluster) watchIdleLocks(t *testing.T, l *v1alpha1.DistLock) *idleLocks {
	t.Helper()
	return &idleLocks{t: t, s: s, shell: s.documentedShell(t), last: map[string]*v1alpha1.DistLock{l.Name: l}}
}

// forget allows writes to a lock again.
func (i *idleLocks) forget(name string) { delete(i.last, name) }

// addOfPreviousRelease adds locks that the previous release has granted, paused and revoked. Only its replica may be running.
func (i *idleLocks) addOfPreviousRelease() {
	i.addOfPlugin("old", i.s.plugin)
	i.addOverLimit("revoked-by-old-replica")
}

// addOfCurrentPlugin adds locks that this release's plugin has acquired, paused and revoked.
func (i *idleLocks) addOfCurrentPlugin() {
	i.addOfPlugin("new", "kubectl distlock")
	i.addHistory("paused-by-new-plugin")
}

// addOfCurrentReplica adds locks whose status this release's controller has decided. Only its replica may be running.
func (i *idleLocks) addOfCurrentReplica() {
	i.t.Helper()
	const name = "paused-with-job"
	i.s.CreateLock(name)
	i.s.Create(protocol.PauseClaim(client.ObjectKey{Namespace: i.s.namespace, Name: name}, "fix", "maintenance"))
	i.s.AwaitClaim(protocol.PauseName(name, "fix"), v1alpha1.ReasonGranted)
	job := fixture.Job("", name, name, i.s.commandUntilFinished(name)...)
	job.Annotations[v1alpha1.DuringPauseAnnotation] = "fix"
	i.s.Create(job)
	i.addOverLimit("revoked-by-new-replica")
	i.s.AwaitJob(name, "running", fixture.Running)
	i.s.Create(fixture.Job("", name+"-blocked", name))
	mistyped := fixture.Job("", name+"-mistyped", name)
	mistyped.Annotations[v1alpha1.DuringPauseAnnotation] = "fxi"
	i.s.Create(mistyped)
	i.add(name, "held during its pause", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 2 && len(l.Status.Queue) == 2 })
	i.addAwaitedTogether()
}

// addAwaitedTogether adds a held and a paused lock, and a Job that has waited long enough to collect both.
func (i *idleLocks) addAwaitedTogether() {
	i.t.Helper()
	const held, paused = "held-beside-pause", "paused-beside-hold"
	i.s.CreateLock(held)
	i.s.CreateClaim(held, held)
	i.s.AwaitClaim(held, v1alpha1.ReasonGranted)
	i.s.CreateLock(paused)
	i.s.Create(protocol.PauseClaim(client.ObjectKey{Namespace: i.s.namespace, Name: paused}, "fix", "maintenance"))
	i.s.AwaitClaim(protocol.PauseName(paused, "fix"), v1alpha1.ReasonGranted)
	job := fixture.Job("", "awaits-both", held+","+paused)
	job.Annotations[v1alpha1.AheadAnnotation] = "10m"
	i.s.Create(job)
	i.add(paused, "awaited", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
	i.add(held, "not awaited", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 0 })
}

// addOfPlugin holds, pauses and revokes locks with a plugin.
func (i *idleLocks) addOfPlugin(version, plugin string) {
	i.t.Helper()
	run := func(args string) { runScript(i.t, i.shell, fmt.Sprintf("%s -n %s %s", plugin, i.s.namespace, args)) }
	create := func(state string) (name string) {
		return i.s.CreateLock(state + "-by-" + version + "-plugin").Name
	}

	held := create("held")
	run("acquire " + held + " --for=1h --reason=testing")
	i.s.CreateClaim(held+"-waiter", held)
	i.add(held, "held and awaited", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })

	paused := create("paused")
	run("pause " + paused + " --id=window --for=1h --reason=maintenance")
	run("pause " + paused + " --id=freeze")
	i.add(paused, "paused", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })

	revoked := create("revoked")
	i.startStubbornJob(revoked)
	run("revoke " + revoked + " --fail")
	i.add(revoked, "revoked", isRevokedFor(v1alpha1.RevokedByAdministrator))
}

// startStubbornJob returns once a Job holds a lock and ignores SIGTERM, so that its hold outlasts a revocation.
func (i *idleLocks) startStubbornJob(lock string) {
	i.t.Helper()
	started := filepath.Join(i.s.dir, lock+"-started")
	command := append([]string{"sh", "-c", `trap '' TERM; touch "$0"; exec "$@"`, started}, i.s.commandUntilFinished(lock)...)
	i.s.Create(fixture.WithGrace(3600, fixture.Job("", lock, lock, command...)))
	fixture.Until(i.t, "the Job "+lock+" ignores SIGTERM", func() bool {
		_, err := os.Stat(started)
		return err == nil
	})
}

// addOverLimit adds a lock whose hold the only running replica has revoked at its time limit.
func (i *idleLocks) addOverLimit(name string) {
	i.t.Helper()
	i.s.CreateLock(name, fixture.Spec(v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(1))}))
	i.s.CreateClaim(name, name)
	i.add(name, "revoked", isRevokedFor(v1alpha1.RevokedAtMaxHold))
}

func isRevokedFor(reason v1alpha1.RevokeReason) func(*v1alpha1.DistLock) bool {
	return func(l *v1alpha1.DistLock) bool {
		return l.Status.Holders[0].RevokeTime != nil && l.Status.Holders[0].RevokeReason == reason
	}
}

// add waits until a lock is held, matches a condition, and shows the end time of its first hold. From then on, it is idle.
func (i *idleLocks) add(name, what string, matches func(*v1alpha1.DistLock) bool) {
	i.t.Helper()
	i.last[name] = i.s.AwaitLock(name, what, func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) > 0 && matches(l) && i.showsEndTime(l, l.Status.Holders[0])
	})
}

// showsEndTime reports whether a lock has the end time of a holder's claim, if it needs one. That takes a write after the grant.
func (i *idleLocks) showsEndTime(l *v1alpha1.DistLock, h v1alpha1.Hold) bool {
	i.t.Helper()
	if protocol.IsJob(h.Ref) {
		return true
	}
	claim := &v1alpha1.LockClaim{}
	fixture.Must(i.t, i.s.admin.Get(i.t.Context(), client.ObjectKey{Namespace: l.Namespace, Name: h.Ref.Name}, claim))
	shown := protocol.AttributionIn(l.Status, h.Owner).EndTime
	return !lockclaim.LacksGrantTime(claim) && shown.Equal(lockclaim.AttributionOf(claim).EndTime)
}

// addHistory adds a pause and a rerun to the history of a lock that has had one hold. The leader writes a history only after
// a hold has begun or ended.
func (i *idleLocks) addHistory(name string) {
	i.t.Helper()
	history := &v1alpha1.LockHistory{ObjectMeta: metav1.ObjectMeta{Namespace: i.s.namespace, Name: name}}
	i.s.refreshUntil(i.t, history, func() bool { return len(history.Turns) > 0 })
	patch := client.MergeFrom(history.DeepCopy())
	earlier := metav1.NewTime(time.Now().Add(-time.Hour))
	history.Pauses = []v1alpha1.PastPause{{Claim: "LockClaim/" + protocol.PauseName(name, "earlier"), Since: earlier, Until: earlier}}
	history.Reruns = []v1alpha1.PastRerun{{CronJob: "backup", Holder: "Job/backup-rerun", Scheduled: earlier, Outcome: v1alpha1.OutcomeSucceeded, Ended: &earlier}}
	fixture.Must(i.t, i.s.admin.Patch(i.t.Context(), history, patch))
	i.history = history
}

// awaitLeader waits until the only running replica leads.
func (i *idleLocks) awaitLeader(r *faults.Replica) {
	i.t.Helper()
	_, err := faults.AwaitLeader(i.t.Context(), []*faults.Replica{r})
	fixture.Must(i.t, err)
}

// expectNoWrites lets each replica reconcile each lock, and checks that no lock has been written since it was added.
func (i *idleLocks) expectNoWrites(replicas ...*faults.Replica) {
	i.t.Helper()
	names := slices.Sorted(maps.Keys(i.last))
	logged := make([]int, len(replicas))
	for n, r := range replicas {
		logged[n] = len(r.Log())
	}
	for _, name := range names {
		i.touch(name)
	}
	for n, r := range replicas {
		fixture.Until(i.t, r.Name+" has reconciled each idle lock", func() bool {
			return reconciledLocks(r.Log()[logged[n]:]).HasAll(names...)
		})
	}
	for _, name := range names {
		i.expectUnchanged(name)
	}
	history := &v1alpha1.LockHistory{}
	fixture.Must(i.t, i.s.admin.Get(i.t.Context(), client.ObjectKeyFromObject(i.history), history))
	if history.ResourceVersion != i.history.ResourceVersion {
		i.t.Errorf("a replica has written the history of an idle lock; it was\n%+v\nand is\n%+v", i.history, history)
	}
}

// touch changes an annotation of a lock, which makes every replica reconcile it. It hides no other write.
func (i *idleLocks) touch(name string) {
	i.t.Helper()
	i.expectUnchanged(name)
	l := i.last[name]
	patch := client.MergeFromWithOptions(l.DeepCopy(), client.MergeFromWithOptimisticLock{})
	metav1.SetMetaDataAnnotation(&l.ObjectMeta, "example.com/touched-after", l.ResourceVersion)
	if err := i.s.admin.Patch(i.t.Context(), l, patch); err != nil {
		i.t.Fatalf("can't annotate the idle lock %s; a conflict means that a replica has written it: %v", name, err)
	}
}

func (i *idleLocks) expectUnchanged(name string) {
	i.t.Helper()
	last := i.last[name]
	now := &v1alpha1.DistLock{}
	fixture.Must(i.t, i.s.admin.Get(i.t.Context(), client.ObjectKeyFromObject(last), now))
	if now.ResourceVersion != last.ResourceVersion {
		i.t.Fatalf("a replica has written the idle lock %s; its status in version %s was\n%+v\nand in version %s is\n%+v",
			name, last.ResourceVersion, last.Status, now.ResourceVersion, now.Status)
	}
}

// reconciledLocks returns the locks for which a part of a replica's log has a whole reconcile without an error.
func reconciledLocks(log string) sets.Set[string] {
	begun := sets.New[string]()
	locks := sets.New[string]()
	for line := range strings.Lines(log) {
		var entry struct {
			Controller  string `json:"controller"`
			Lock        string `json:"name"`
			ReconcileID string `json:"reconcileID"`
			Message     string `json:"msg"`
		}
		if json.Unmarshal([]byte(line), &entry) != nil || entry.Controller != "distlock" { // the first and last lines can be partial
			continue
		}
		hasEnded := entry.Message == "Reconcile successful" || strings.HasPrefix(entry.Message, "Reconcile done")
		switch {
		case entry.Message == "Reconciling":
			begun.Insert(entry.ReconcileID)
		case hasEnded && begun.Has(entry.ReconcileID):
			locks.Insert(entry.Lock)
		}
	}
	return locks
}
