package doctor

import (
	"context"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

func (d *doctor) checkLocks(ctx context.Context, c *Check) {
	inspector := inspect.Client{Client: d.Client, Warn: c.skipf, Clock: d.Clock}
	snapshot, omitted, err := d.snapshot()
	for _, why := range omitted {
		c.skipf("%s", why)
	}
	if !c.read("the locks", err) {
		return
	}
	d.locks = snapshot.Locks
	now := d.Clock.Now()
	if now.IsZero() {
		c.skipf("whether anything is overdue, because the API server's responses have no Date header")
	}
	defer func() { c.Problems = diagnosis.Distinct(c.Problems) }()
	notCreated, err := inspector.RunsNotCreated(ctx, string(d.scope), snapshot.CronJobs)
	c.read("the events of CronJobs", err)
	c.Problems = append(c.Problems, notCreated...)
	d.checkQuotas(ctx, c)
	d.checkFormerUsers(ctx, c)
	usages := snapshot.Usages()
	for _, u := range usages.Sorted() {
		if !d.AllNamespaces && u.Key.Namespace != d.Namespace {
			if u.IsNamedFrom(d.Namespace) {
				c.skipf("DistLock %s is in another namespace", u.Key)
				c.Problems = append(c.Problems, u.ReportedProblems()...)
				c.Warnings = append(c.Warnings, u.SharedOnceNames()...)
			}
			continue
		}
		if d.checkScope(ctx, c, u) {
			continue
		}
		report := inspector.Diagnose(ctx, u)
		c.Problems = append(c.Problems, report.Problems...)
		c.Warnings = append(c.Warnings, report.Warnings...)
		c.Warnings = append(c.Warnings, u.SharedOnceNames()...)
		if u.Lock != nil {
			checkHook(c, u.Lock)
			checkDelay(c, u, report, now)
			checkClaims(c, u, now)
			c.Warnings = append(c.Warnings, u.HoldersOfParent()...)
			c.Warnings = append(c.Warnings, usages.DetachedKeyWarnings(u)...)
			skipped, err := inspector.SkippedRuns(ctx, u)
			c.read("the history of DistLock "+u.Key.String(), err)
			c.Problems = append(c.Problems, skipped.Problems...)
			c.Warnings = append(c.Warnings, skipped.Warnings...)
		}
	}
}

// longWait is how long a wait or a cooldown can last before it is worth a warning.
const longWait = 15 * time.Minute

// checkDelay warns about a lock that keeps a request waiting for long although nothing else is reported.
func checkDelay(c *Check, u *diagnosis.Usage, report inspect.Report, now time.Time) {
	since := u.Summary(now).WaitingSince
	cooldown := time.Duration(u.Lock.Status.ClosedSeconds) * time.Second
	if len(report.Problems)+len(report.Warnings) == 0 && u.Pause() == nil && !since.IsZero() && max(now.Sub(since), cooldown) >= longWait {
		c.warnf("LongWait", remedy.DescribeLock.Text(u.Key.Namespace, u.Key.Name),
			"A request has waited %s for DistLock %s, which is %s", inspect.Age(since), u.Key, inspect.State(u))
	}
}

// checkQuotas reports the exhausted quotas for locks and claims.
func (d *doctor) checkQuotas(ctx context.Context, c *Check) {
	quotas, err := inspect.List[*corev1.ResourceQuota](ctx, d, &corev1.ResourceQuotaList{}, nil, d.scope)
	c.read("the ResourceQuotas", err)
	for _, q := range quotas {
		for _, name := range []corev1.ResourceName{"count/lockclaims.distlock.dev", "count/distlocks.distlock.dev"} {
			if hard, limited := q.Status.Hard[name]; limited && hard.Cmp(q.Status.Used[name]) <= 0 {
				c.warnf("QuotaExhausted", remedy.RaiseQuota.Text(),
					"ResourceQuota %s/%s allows no more than %s of %s, so new ones are rejected", q.Namespace, q.Name, hard.String(), name)
			}
		}
	}
}

// longClaim is how long a claim can hold a lock before it is suspected to be forgotten.
const longClaim = time.Hour

// checkClaims warns about claims that block a lock until a user deletes them.
func checkClaims(c *Check, u *diagnosis.Usage, now time.Time) {
	pauses := u.Pauses()
	for i, pause := range pauses {
		state := "has " + diagnosis.OtherPauseText(pause)
		if i == 0 {
			state = "is " + diagnosis.PausesText(pauses)
		}
		c.warnf("LockPaused", remedy.Resume.Text(diagnosis.ResumeCommand(pause)),
			"DistLock %s %s. The pause began %s; %d waiting", u.Key, state, inspect.Relative(pause.CreationTimestamp.Time), u.Summary(now).Waiting)
	}
	for _, claim := range u.Claims {
		h, holds := protocol.State{Status: u.Lock.Status}.Hold(protocol.ClaimOwner(claim.UID))
		managed := claim.Spec.LeaseDurationSeconds != nil || lockclaim.RenewalPeriod(claim) > 0 || lockclaim.HoldFor(claim) > 0 || len(claim.OwnerReferences) > 0 || lockclaim.IsFromMember(claim)
		if holds && !managed && !lockclaim.IsPause(claim) && now.Sub(h.AcquireTime.Time) > longClaim {
			c.warnf("ClaimNeverExpires", remedy.DeleteStoppedClaim.Text(claim.Namespace, claim.Name),
				"LockClaim %s acquired DistLock %s %s, and holds it until it is deleted%s",
				claim.Name, u.Key, inspect.Relative(h.AcquireTime.Time), attribution.Suffix(lockclaim.AttributionOf(claim)))
		}
	}
}

// checkHubs checks this cluster's hubs by what its controller last reported, and its members by their Leases.
func (d *doctor) checkHubs(ctx context.Context, c *Check) {
	checked := sets.New[string]()
	for _, l := range d.locks {
		if l.Spec.Hub != nil && protocol.ParentRef(l) == nil && !checked.Has(l.Spec.Hub.Name) {
			checked.Insert(l.Spec.Hub.Name)
			d.checkHub(ctx, c, l)
		}
	}
	var members coordinationv1.LeaseList
	c.read("the Leases of member clusters", d.List(ctx, &members, client.MatchingLabels{v1alpha1.MemberLabel: "true"}))
	for i := range members.Items {
		if m := &members.Items[i]; inspect.LeaseHasExpired(m.Spec, d.Clock.Now()) {
			c.problemf("MemberLost", remedy.CheckMember.Text(),
				"Member cluster %s was last seen %s", m.Namespace, inspect.Relative(renewal(m)))
		}
	}
}

func (d *doctor) checkHub(ctx context.Context, c *Check, l *v1alpha1.DistLock) {
	events, err := inspect.Client{Client: d.Client}.Events(ctx, l)
	if !c.read("the events about hub "+l.Spec.Hub.Name, err) {
		return
	}
	for _, e := range slices.Backward(events) {
		switch e.Reason {
		case diagnosis.EventHubAvailable:
			return
		case diagnosis.EventHubUnavailable:
			c.problemf(e.Reason, remedy.CheckHub.Text(), "DistLock %s can't be granted: %s", client.ObjectKeyFromObject(l), e.Message)
			return
		}
	}
	c.skipf("the controller has not reported on hub %s", l.Spec.Hub.Name)
}
