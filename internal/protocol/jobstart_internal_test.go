package protocol

import (
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// startCase changes the facts about a Job. reads are the reads that its verdict must ask for.
type startCase struct {
	name    string
	changes []startChange
	want    StartAnswer
	reads   string
	why     string
}

// startChange changes the facts, and what the live reads return.
type startChange func(f *StartFacts, pods *StartingPods, cron *CronJobChange)

func holder(change func(*StartingHolder)) startChange {
	return func(f *StartFacts, _ *StartingPods, _ *CronJobChange) { change(f.Holder) }
}

func livePods(change func(*StartingPods)) startChange {
	return func(_ *StartFacts, pods *StartingPods, _ *CronJobChange) { change(pods) }
}

var resumedAt = time.Unix(1_000_000, 0)

// aged sets the time since the Job was resumed, and for how long it has been unable to start a container.
func aged(hold, unable time.Duration) startChange {
	return func(f *StartFacts, pods *StartingPods, _ *CronJobChange) {
		f.Holder.Held = hold
		f.Holder.Now = resumedAt.Add(hold)
		pods.Since = f.Holder.Now.Add(-unable)
	}
}

func withStartTimeout(seconds int32) startChange {
	return holder(func(h *StartingHolder) { h.Lock.StartTimeoutSeconds = &seconds })
}

func withFault(fault Fault) startChange {
	return func(f *StartFacts, pods *StartingPods, _ *CronJobChange) {
		f.Holder.Suspected = fault
		pods.Fault = fault
	}
}

func corrected(_ *StartFacts, _ *StartingPods, cron *CronJobChange) { cron.PodSpec = true }
func notScheduled(f *StartFacts, _ *StartingPods, _ *CronJobChange) { f.Scheduled = false }

// check applies the changes to the facts, and follows the verdict's reads to its final answer.
func (c startCase) check(t *testing.T, f StartFacts) {
	t.Helper()
	pods := StartingPods{Fault: Broken, Detail: "ErrImagePull"}
	var cron CronJobChange
	for _, change := range c.changes {
		change(&f, &pods, &cron)
	}
	var reads []string
	v := f.Verdict()
	if v.Answer == ReadPods {
		reads = append(reads, "pods")
		f.Holder.Pods = &pods
		f.Holder.PodsAge = 0
		f.Holder.PodsAreFresh = true
		v = f.Verdict()
	}
	if v.Answer == ReadCronJob {
		reads = append(reads, "CronJob")
		f.CronJob = &cron
		v = f.Verdict()
	}
	if v.Answer != c.want || strings.Join(reads, " ") != c.reads || !strings.Contains(v.Why, c.why) {
		t.Errorf("%s: got %+v after reading %v, want answer %d with %q after reading [%s]", c.name, v, reads, c.want, c.why, c.reads)
	}
}

func TestStartVerdict_Holder(t *testing.T) {
	const minute, both = time.Minute, "pods CronJob"
	type changes = []startChange
	var (
		blocks         = holder(func(h *StartingHolder) { h.BlocksWaiter = true })
		worked         = livePods(func(p *StartingPods) { p.MayHaveWorked = true })
		exceedsMaxHold = holder(func(h *StartingHolder) { h.Lock.MaxHoldSeconds = new(int32(h.Held.Seconds())) })
		revoked        = holder(func(h *StartingHolder) { h.Revoked = true })
		failPolicy     = holder(func(h *StartingHolder) { h.Lock.MaxHoldPolicy = v1alpha1.MaxHoldFail })
		maxHold        = holder(func(h *StartingHolder) { h.Lock.MaxHoldSeconds = new(int32(1800)) })
		deadline       = holder(func(h *StartingHolder) { h.ActiveDeadline = 30 * minute })
		yieldedBefore  = holder(func(h *StartingHolder) { h.FirstGranted = resumedAt.Add(-20 * minute) })
		strictPeer     = holder(func(h *StartingHolder) { h.OtherLocks = []v1alpha1.DistLockSpec{{StartTimeoutSeconds: new(int32(0))}} })
		limitedPeer    = holder(func(h *StartingHolder) {
			h.OtherLocks = []v1alpha1.DistLockSpec{{MaxHoldSeconds: new(int32(1800)), MaxHoldPolicy: v1alpha1.MaxHoldFail}}
		})
		justRead        = holder(func(h *StartingHolder) { h.Pods = &StartingPods{Fault: Broken} })
		readBeforeStuck = holder(func(h *StartingHolder) { h.Pods, h.PodsAge = &StartingPods{Fault: Broken}, 5*time.Second })
		readBeforeFault = holder(func(h *StartingHolder) { h.Pods = &StartingPods{Fault: NoFault} })
		placedLate      = livePods(func(p *StartingPods) { p.Placed = resumedAt.Add(9 * minute) })
		hasRecovered    = livePods(func(p *StartingPods) { p.Fault = NoFault })
		failJobRule     = livePods(func(p *StartingPods) { p.FailsIfRevoked = true })
		slow            = withFault(Slow)
		late            = aged(10*minute, 10*minute)
	)
	// Each case changes a scheduled run whose image can't be pulled, on a lock without settings or waiters.
	for _, c := range []startCase{
		{name: "within the timeout", changes: changes{aged(599*time.Second, 599*time.Second), corrected, blocks}},
		{name: "not corrected", changes: changes{late}, reads: both},
		{name: "corrected", changes: changes{late, corrected}, want: FailAsOutdated, reads: both, why: "ErrImagePull"},
		{name: "corrected, read just now", changes: changes{aged(time.Hour, time.Hour), corrected, justRead}},
		{name: "corrected, read before it was stuck", changes: changes{late, corrected, readBeforeStuck}, want: FailAsOutdated, reads: both},
		{name: "corrected, new pod", changes: changes{aged(time.Hour, 9*minute), corrected, blocks}, reads: "pods"},
		{name: "corrected, recovered", changes: changes{late, corrected, hasRecovered}, reads: "pods"},
		{name: "corrected, running", changes: changes{late, corrected, withFault(NoFault), withStartTimeout(60)}},
		{name: "corrected, slow", changes: changes{late, corrected, slow}},
		{name: "corrected, slow, with a timeout", changes: changes{late, corrected, slow, withStartTimeout(600)}, want: FailAsOutdated, reads: both},
		{name: "corrected, waited for a node", changes: changes{late, corrected, placedLate}, reads: "pods"},
		{name: "corrected, waited for a node, with a timeout", changes: changes{late, corrected, placedLate, withStartTimeout(600)}, want: FailAsOutdated, reads: both},
		{name: "corrected, after work", changes: changes{late, corrected, worked}, want: FailAsOutdated, reads: both},
		{name: "corrected, FailJob rule", changes: changes{late, corrected, failJobRule}, want: FailAsOutdated, reads: both},
		{name: "corrected, manual run", changes: changes{late, corrected, notScheduled, withStartTimeout(600)}},
		{name: "corrected, timeout of zero", changes: changes{late, corrected, withStartTimeout(0)}},
		{name: "corrected, zero on another lock", changes: changes{late, corrected, strictPeer}},
		{name: "corrected, short timeout", changes: changes{aged(10*time.Second, 10*time.Second), corrected, withStartTimeout(10)}, want: FailAsOutdated, reads: both},
		{name: "corrected, short timeout, new pod", changes: changes{aged(10*time.Second, time.Second), corrected, withStartTimeout(10), blocks}, reads: "pods"},
		{name: "corrected, revoked by another replica", changes: changes{aged(599*time.Second, 599*time.Second), corrected, revoked}, want: FailAsOutdated, reads: both},

		{name: "corrected, at maxHoldSeconds", changes: changes{aged(minute, time.Second), corrected, exceedsMaxHold}, want: FailAsOutdated, reads: both},
		{name: "corrected, at maxHoldSeconds, read before the fault", changes: changes{aged(minute, time.Second), corrected, exceedsMaxHold, readBeforeFault}, want: FailAsOutdated, reads: both},
		{name: "corrected, at maxHoldSeconds after work", changes: changes{aged(minute, time.Second), corrected, exceedsMaxHold, worked}, reads: "pods"},
		{name: "corrected, at maxHoldSeconds during a backoff", changes: changes{aged(minute, -minute), corrected, exceedsMaxHold}, reads: "pods"},

		{name: "blocks a waiter", changes: changes{late, blocks}, want: Requeue, reads: both, why: "not started in time: ErrImagePull"},
		{name: "revoked by another replica", changes: changes{aged(599*time.Second, 599*time.Second), revoked}, want: Requeue, reads: both},
		{name: "blocks a waiter, recovered since the last read", changes: changes{aged(time.Hour, time.Hour), blocks, justRead, hasRecovered}, reads: "pods"},
		{name: "revoked by another replica, read before the fault", changes: changes{late, revoked, readBeforeFault}, want: Requeue, reads: both},
		{name: "plain Job, revoked by another replica", changes: changes{late, revoked, notScheduled, withStartTimeout(600)}, want: Requeue, reads: "pods"},
		{name: "blocks until maxHoldSeconds", changes: changes{aged(3*minute, 0), blocks, exceedsMaxHold}, want: Requeue, reads: both},
		{name: "slow", changes: changes{late, blocks, slow}, reads: "pods"},
		{name: "slow, with a timeout", changes: changes{late, blocks, slow, withStartTimeout(600)}, want: Requeue, reads: both},
		{name: "plain Job", changes: changes{late, blocks, notScheduled}, reads: "pods"},
		{name: "plain Job, with a timeout", changes: changes{late, blocks, notScheduled, withStartTimeout(600)}, want: Requeue, reads: "pods"},
		{name: "plain Job, at maxHoldSeconds", changes: changes{aged(minute, minute), blocks, notScheduled, withStartTimeout(600), exceedsMaxHold}, reads: "pods"},
		{name: "init container is running", changes: changes{late, blocks, hasRecovered, withStartTimeout(60)}, reads: "pods"},
		{name: "has worked", changes: changes{late, blocks, worked}, reads: both},
		{name: "FailJob rule", changes: changes{late, blocks, failJobRule}, reads: both},
		{name: "FailJob rule, with a timeout", changes: changes{late, blocks, failJobRule, withStartTimeout(600)}, want: Requeue, reads: both},
		{name: "zero on another lock", changes: changes{late, blocks, strictPeer, withStartTimeout(5)}, reads: "pods"},

		{name: "Fail with a timeout", changes: changes{late, blocks, failPolicy, withStartTimeout(600)}, want: FailAtLimit, reads: both, why: "startTimeoutSeconds"},
		{name: "within its deadline", changes: changes{late, blocks, deadline}, want: Requeue, reads: both},
		{name: "past its deadline", changes: changes{late, blocks, deadline, yieldedBefore}, want: FailAtLimit, reads: both, why: "activeDeadlineSeconds (1800)"},
		{name: "past maxHoldSeconds", changes: changes{late, blocks, maxHold, yieldedBefore}, want: Requeue, reads: both},
		{name: "past maxHoldSeconds with Fail", changes: changes{late, blocks, maxHold, failPolicy, yieldedBefore}, want: FailAtLimit, reads: both, why: "maxHoldSeconds (1800)"},
		{name: "past another lock's limit", changes: changes{late, blocks, limitedPeer, yieldedBefore}, want: FailAtLimit, reads: both, why: "maxHoldSeconds (1800)"},
	} {
		h := &StartingHolder{Resumed: resumedAt, FirstGranted: resumedAt, Suspected: Broken}
		c.check(t, StartFacts{Scheduled: true, Holder: h})
	}
}

// No event reports the correction of a CronJob. A stuck run is therefore checked again, or it would keep its lock.
func TestStartVerdict_StuckHolderIsCheckedAgain(t *testing.T) {
	h := &StartingHolder{Resumed: resumedAt, Now: resumedAt.Add(time.Hour), Suspected: Broken, Pods: &StartingPods{Fault: Broken}, PodsAreFresh: true}
	v := StartFacts{Scheduled: true, Holder: h, CronJob: &CronJobChange{}}.Verdict()
	if v.Answer != GoOn || v.RecheckAfter == 0 {
		t.Errorf("got %+v", v)
	}
}

func TestStartVerdict_Waiter(t *testing.T) {
	type changes = []startChange
	changed := func(key string) startChange {
		return func(_ *StartFacts, _ *StartingPods, cron *CronJobChange) { cron.Annotations = []string{key} }
	}
	recent := func(f *StartFacts, _ *StartingPods, _ *CronJobChange) { f.Waiter.Lasted = 59 * time.Second }
	// Each case changes a scheduled run whose lock has been missing for a minute.
	for _, c := range []startCase{
		{name: "not corrected", reads: "CronJob"},
		{name: "corrected", changes: changes{changed(v1alpha1.LockAnnotation)}, want: FailAsOutdated, reads: "CronJob", why: v1alpha1.LockAnnotation},
		{name: "another annotation", changes: changes{changed(v1alpha1.AheadAnnotation)}, reads: "CronJob"},
		{name: "another pod spec", changes: changes{corrected}, reads: "CronJob"},
		{name: "within a minute", changes: changes{changed(v1alpha1.LockAnnotation), recent}},
		{name: "manual run", changes: changes{changed(v1alpha1.LockAnnotation), notScheduled}},
	} {
		c.check(t, StartFacts{Scheduled: true, Waiter: &UngrantableWaiter{AtFault: []string{v1alpha1.LockAnnotation}, Lasted: time.Minute}})
	}
}

func TestStartVerdict_Grant(t *testing.T) {
	type changes = []startChange
	optedIn := func(f *StartFacts, _ *StartingPods, _ *CronJobChange) { f.Grant.FailsIfOutdated = true }
	suspended := func(_ *StartFacts, _ *StartingPods, cron *CronJobChange) { cron.Suspended = true }
	revoked := func(f *StartFacts, _ *StartingPods, _ *CronJobChange) { f.Outdated = "it was stuck" }
	for _, c := range []startCase{
		{name: "changed", changes: changes{corrected, suspended}, reads: "CronJob"},
		{name: "opted in, unchanged", changes: changes{optedIn}, reads: "CronJob"},
		{name: "opted in, changed", changes: changes{optedIn, corrected}, want: FailAsOutdated, reads: "CronJob", why: "pod spec"},
		{name: "opted in, suspended", changes: changes{optedIn, suspended}, want: FailAsOutdated, reads: "CronJob", why: "suspended"},
		{name: "opted in, manual run", changes: changes{optedIn, corrected, notScheduled}},
		{name: "revoked as outdated", changes: changes{revoked}, want: FailAsOutdated, why: "it was stuck"},
	} {
		c.check(t, StartFacts{Scheduled: true, Grant: &UnusedGrant{}})
	}
}
