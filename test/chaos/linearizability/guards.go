package linearizability

import (
	"slices"
	"strings"
)

// guard is one of the product's safeguards, with patches that disable it. The checks must then fail for each of
// its fault classes, which proves that they can detect a violation.
type guard struct {
	name             string
	classes          []string // the classes of faults that it is for
	disablingPatches []patch
	detectedBy       check
}

// check selects the findings that count as the detection of a disabled guard. It must not select a missed time bound or
// a backlog, because a busy machine causes those with every guard enabled.
type check int

const (
	safety   check = iota // a safety violation
	expiry                // a leased hold that remains long after the workers have stopped
	election              // no leader long after the last fault
	wakeups               // a lock that stays free in the fault-free phase
)

// detections returns the findings that the check selects.
func (c check) detections(f findings) []string {
	switch c {
	case safety:
		return f.safety
	case expiry:
		return mentioning(f.progress, errLeaseRemains)
	case election:
		return mentioning(f.progress, errNoLeader)
	case wakeups:
		return f.idle
	}
	return nil
}

func mentioning(found []string, cause error) []string {
	isUnrelated := func(finding string) bool { return !strings.Contains(finding, cause.Error()) }
	return slices.DeleteFunc(slices.Clone(found), isUnrelated)
}

var guards = []guard{
	{
		"the register rejects stale tokens",
		[]string{"workers frozen"},
		[]patch{{"fence/sql.go", "case mark > token:", "case mark > token && false:"}},
		safety,
	},
	{
		"a hold that is not renewed ends",
		[]string{"worker killed"},
		[]patch{{"internal/protocol/lease.go", "return lease > 0 && unchanged", "return false && unchanged"}},
		expiry,
	},
	{
		"a holder stops by itself when it cannot renew its hold",
		[]string{
			"network silent", "etcd killed", "etcd stalled", "etcd member cut off", "disk full", "API server killed", "API server stalled",
		},
		[]patch{{"lock/internal/clock/clock.go", "return lease - protocol.Margin(lease) - now.Elapsed(start)", "return lease"}},
		safety,
	},
	{
		"a retried release recognizes its own write",
		[]string{"answers lost", "connections reset"},
		[]patch{{"lock/internal/lease/release.go", "l.currentRelease().mayHaveRemovedHold() &&", "false &&"}},
		safety,
	},
	{
		"a lease is counted from the sending of what stored it",
		[]string{"network slow"},
		[]patch{
			{"lock/internal/lease/renew.go", "l.start = sent", "l.start = l.backend.Now()"},
			{"lock/internal/acquire/write.go", "t.leaseStart = p.sent", "t.leaseStart = t.now()"},
			{"lock/internal/acquire/target.go", "t.leaseStart = read.Sent // ", "t.leaseStart = t.now() // "},
		},
		safety,
	},
	{
		"an ambiguous response does not count as a grant",
		[]string{"requests fail"},
		[]patch{{
			"lock/internal/acquire/write.go", "case !retry.Rejected(err):",
			"case result.Uncertain:\n\t\tt.findGrant(&v1alpha1.DistLock{Status: p.status})\n\t\treturn stored, nil\n\tcase !retry.Rejected(err):",
		}},
		safety,
	},
	{
		"a waiter measures a lease on its monotonic clock",
		[]string{"workers' clocks set"},
		[]patch{{"lock/internal/clock/clock.go", "return i.Mono - earlier.Mono", "return i.Wall.Sub(earlier.Wall)"}},
		safety,
	},
	{
		"the controller counts leases on its monotonic clock",
		[]string{"controllers' clocks set"},
		[]patch{{"controllers/internal/tracker/tracker.go", "return now.Sub(seen.Changed), now.Sub(seen.First)", "return now.Round(0).Sub(seen.Changed), now.Sub(seen.First)"}},
		safety,
	},
	{
		"a controller decides again when another has written",
		[]string{"two leaders", "controller frozen"},
		[]patch{{"controllers/internal/reconciler/decision.go", "Update(ctx, lock); err != nil {", "Update(ctx, lock); err != nil && !isStale(err) {"}},
		safety,
	},
	{
		"another controller takes over from a dead leader",
		[]string{"controller killed", "upgrade"},
		[]patch{{"main.go", "LeaderElectionReleaseOnCancel: true,", "LeaseDuration: new(time.Hour),"}},
		election,
	},
	{
		"a revoked Job holds its lock until its pods have ended",
		[]string{"hold revoked"},
		[]patch{ignorePodsPatch},
		safety,
	},
	{
		"a Job holds its lock until its pods have ended, and not until none is active",
		[]string{"pod deleted"},
		[]patch{ignorePodsPatch, {
			"internal/workload/state.go", "\ts.Stopped = ", "\ts.Finished = hasStartTime && job.Status.Active == 0\n\ts.Stopped = ",
		}},
		safety,
	},
	{
		"a deleted Job holds its lock until its pods have ended",
		[]string{"Job deleted"},
		[]patch{{"internal/protocol/verdict.go", "if j.Pods == MayStartPods {", "if j.Deleted {\n\t\treturn Verdict{Answer: Ended}\n\t}\n\tif j.Pods == MayStartPods {"}},
		safety,
	},
	{
		"a holder keeps its slots when others join",
		[]string{"worker killed"},
		[]patch{{
			"internal/protocol/slots.go", "s.Status.LastSlot = name",
			"s.Status.LastSlot = name\n\t\ts.Status.Slots[0].Owner, s.Status.Slots[len(s.Status.Slots)-1].Owner = r.Owner, s.Status.Slots[0].Owner",
		}},
		safety,
	},
	{
		"a Job starts only when it has all its locks",
		[]string{"requests fail"},
		[]patch{{"controllers/internal/reconciler/job.go", "case f.CanResume(h) && protocol.IsMultiLock(f.Lock):", "case f.CanResume(h) && protocol.IsMultiLock(f.Lock) && false:"}},
		safety,
	},
	{
		"a local turn starts after its predecessor has ended",
		[]string{"workers frozen"},
		[]patch{{"lock/internal/handoff/queue.go", "case <-t.finished:", "case <-time.After(20 * time.Millisecond):"}},
		safety,
	},
	{
		"a lock remembers the work that a program has done",
		[]string{"worker killed"},
		[]patch{{"lock/internal/lease/release.go", "written = next.Remember(work)", "written = next\nl.Hold.MarkRecorded()"}},
		safety,
	},
	{
		"a heartbeat of a session counts only when the watch has shown it",
		[]string{"watches silent"},
		[]patch{{"lock/internal/session/session.go", "if s.delivered >= s.heartbeat.View.Version() {", "if true {"}},
		safety,
	},
	{
		"a revoked hold in a session ends only when its holder must have stopped",
		[]string{"watches silent"},
		[]patch{{"internal/protocol/session.go", "left = f.SessionLease + Margin(f.SessionLease) - f.Revoked", "left = 0"}},
		safety,
	},
	{
		"a waiter is woken by its watch or its next poll",
		[]string{"worker killed"},
		[]patch{{"lock/internal/acquire/await.go", "o, watching = awaitChange(ctx, r, w)", "if r.options.Wait > 0 {\n<-ctx.Done()\n}\no, watching = awaitChange(ctx, r, w)"}},
		wakeups,
	},
}

// ignorePodsPatch makes the controller believe that a Job's pods have always ended.
var ignorePodsPatch = patch{"internal/protocol/verdict.go", "case pods.MayRun > 0:\n\t\treturn Verdict{Answer: Blocks}", "case false:\n\t\treturn Verdict{Answer: Blocks}"}
