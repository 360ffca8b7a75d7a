package safeguards

// safeguard is a part of the reconciler that matters only under a fault, with a patch that disables it.
type safeguard struct {
	name string
	// file has the text old once. In its replacement new, OFF is true if the safeguard is disabled.
	file, old, new string
	// foundIn is a scenario in which at most one fault causes a violation without the safeguard, or empty if there is none.
	foundIn string
	// missed is why foundIn is empty. TestSearch_MissesDisabledSafeguard checks that it is, but the reason comes from
	// reading the code.
	missed reason
}

// reason is why the search with single faults does not need a safeguard. None of them shows that it can be removed.
type reason string

const (
	takesTwoFaults   reason = "it takes two faults"
	outsideModel     reason = "its fault is outside the model"
	outsideScenarios reason = "no scenario has the steps that need it"
	coveredByAnother reason = "another safeguard prevents the same violation"
	onlySavesTime    reason = "it only saves time or requests"
)

const reconcilerDir = "controllers/internal/reconciler/"

var safeguards = []safeguard{
	// Live reads
	{
		name:    "confirm-hold-read",
		file:    reconcilerDir + "decision.go",
		old:     "if !d.Written {",
		new:     "if !d.Written && !OFF {",
		foundIn: "revoked-claim",
	},
	{
		name:    "confirm-hold-revocation",
		file:    reconcilerDir + "decision.go",
		old:     "h.RevokeTime == nil",
		new:     "(h.RevokeTime == nil || OFF)",
		foundIn: "revoked-claim",
	},
	{
		name:   "confirm-hold-token",
		file:   reconcilerDir + "decision.go",
		old:    "h.FencingToken == token",
		new:    "(h.FencingToken == token || OFF)",
		missed: takesTwoFaults, // The caches of locks and of Jobs must both show an earlier hold.
	},
	{
		name:   "confirm-hold-at-hub",
		file:   reconcilerDir + "decision.go",
		old:    "if d.Lock.Spec.Hub != nil {",
		new:    "if d.Lock.Spec.Hub != nil && !OFF {",
		missed: takesTwoFaults, // A start must be interrupted, and the cache of the hub's claims must miss the end of the hold.
	},
	{
		name:   "renew-at-hub",
		file:   reconcilerDir + "hub.go",
		old:    "renewed, err := h.Renew(ctx, protocol.NameAtHub(ref), now)",
		new:    "renewed, err := h.Claims[ref.UID], error(nil)\nif !OFF {\nrenewed, err = h.Renew(ctx, protocol.NameAtHub(ref), now)\n}",
		missed: takesTwoFaults, // The cache of the hub's claims must miss a deletion, and the local lock's version and the Job's tests must not show it.
	},
	{
		name:   "lock-before-giving-up",
		file:   reconcilerDir + "giveup.go",
		old:    "confirmUnchanged(ctx, w.live, d)",
		new:    "unless(OFF, func() error { return confirmUnchanged(ctx, w.live, d) })",
		missed: takesTwoFaults, // One cache must miss a grant, and the other replica must not yet have started the request.
	},
	{
		name:    "lock-before-second-requeue",
		file:    reconcilerDir + "job_revoke.go",
		old:     "\t\tif err := confirmUnchanged(ctx, w.cluster.Live, d)",
		new:     "\t\tif err := unless(OFF, func() error { return confirmUnchanged(ctx, w.cluster.Live, d) })",
		foundIn: "regranted-job",
	},
	{
		name:   "lock-before-failing-job",
		file:   reconcilerDir + "job_revoke.go",
		old:    "message string) error {\n\tif err := confirmUnchanged(ctx, w.cluster.Live, d)",
		new:    "message string) error {\n\tif err := unless(OFF, func() error { return confirmUnchanged(ctx, w.cluster.Live, d) })",
		missed: outsideScenarios, // No Job that a revocation would fail gets a later hold.
	},
	{
		name:    "lock-before-suspending-job",
		file:    reconcilerDir + "job_without_lock.go",
		old:     "confirmHasNoHold(ctx, s.in.live, s.lock, live)",
		new:     "unless(OFF, func() error { return confirmHasNoHold(ctx, s.in.live, s.lock, live) })",
		foundIn: "renewed-lease",
	},
	{
		name:    "lock-before-losing-claim",
		file:    reconcilerDir + "claim.go",
		old:     "confirmUnchanged(ctx, w.cluster.Live, d)",
		new:     "unless(OFF, func() error { return confirmUnchanged(ctx, w.cluster.Live, d) })",
		foundIn: "idle-key",
	},
	{
		name:   "lock-before-expiring-waiter",
		file:   reconcilerDir + "claim_delete.go",
		old:    "confirmUnchanged(ctx, w.cluster.Live, d)",
		new:    "unless(OFF, func() error { return confirmUnchanged(ctx, w.cluster.Live, d) })",
		missed: outsideScenarios, // No application waits for long enough to renew its claim.
	},
	{
		name:   "lock-before-deleting-claim",
		file:   reconcilerDir + "claim_delete.go",
		old:    "!now.RenewTime.Equal(&h.RenewTime) {\n\t\treturn ErrStale",
		new:    "!now.RenewTime.Equal(&h.RenewTime) {\nif OFF {\nreturn w.deleteClaim(ctx, d.Claims[h.Ref.UID])\n}\nreturn ErrStale",
		missed: coveredByAnother, // Deleting its claim does not end a hold that is being renewed.
	},
	{
		name:    "lock-before-release-at-hub",
		file:    reconcilerDir + "hub_claims.go",
		old:     "confirmUnchanged(ctx, w.cluster.Live, d)",
		new:     "unless(OFF, func() error { return confirmUnchanged(ctx, w.cluster.Live, d) })",
		foundIn: "revoked-at-hub",
	},
	{
		name:   "lock-before-leaving-hub",
		file:   reconcilerDir + "hub_claims.go",
		old:    "w.cluster.Live.Get(ctx, d.Key, live)",
		new:    "readFrom(OFF, w.cluster.Client, w.cluster.Live).Get(ctx, d.Key, live)",
		missed: outsideScenarios, // No lock moves between hubs.
	},
	{
		name:   "lock-after-conflict",
		file:   reconcilerDir + "reconciler.go",
		old:    "fromServer, found) // after a conflict",
		new:    "either(OFF, fromCache, fromServer), found) // after a conflict",
		missed: onlySavesTime, // The write conflicts again until the cache has caught up.
	},
	{
		name:   "lock-after-older-version",
		file:   reconcilerDir + "lock.go",
		old:    "r.replica.Tracker.HasSeenNewer(lock)",
		new:    "r.replica.Tracker.HasSeenNewer(lock) && !OFF",
		missed: onlySavesTime, // The old version restarts the timers of leases, and a write conflicts.
	},
	{
		name:   "lock-after-cache-miss",
		file:   reconcilerDir + "lock.go",
		old:    "notfound.IsObject(err) || stale",
		new:    "notfound.IsObject(err) && !OFF || stale",
		missed: coveredByAnother, // The lock is read again before a claim is marked as lost, and creating an existing key fails.
	},
	{
		name:    "request-after-cache-miss",
		file:    reconcilerDir + "reader.go",
		old:     "found, err := findLive(ctx, in.live,",
		new:     "if OFF {\nreturn false, nil\n}\nfound, err := findLive(ctx, in.live,",
		foundIn: "claims",
	},
	{
		name:    "request-after-doubt",
		file:    reconcilerDir + "doubt.go",
		old:     "!in.tracker.IsDoubted(ref.UID, version)",
		new:     "!in.tracker.IsDoubted(ref.UID, version) || OFF",
		foundIn: "idle-key",
	},
	{
		name:    "session-before-its-end",
		file:    reconcilerDir + "session.go",
		old:     "== nil && found && len(session.Status.Holders) == 0 {",
		new:     "== nil && found && len(session.Status.Holders) == 0 && !OFF {",
		foundIn: "session",
	},
	{
		name:   "object-after-cache-lag",
		file:   reconcilerDir + "reader.go",
		old:    "in.lagging = true",
		new:    "if OFF {\nreturn err\n}\nin.lagging = true",
		missed: onlySavesTime, // The reconcile fails until the cache has caught up.
	},
	{
		name:   "job-that-contradicts-hold",
		file:   reconcilerDir + "job.go",
		old:    "!f.OutOfSync(h)",
		new:    "!f.OutOfSync(h) || OFF",
		missed: coveredByAnother, // The tests of a Job's patch reject a decision from the outdated Job.
	},
	{
		name:   "job-without-hold",
		file:   reconcilerDir + "job_without_lock.go",
		old:    "liveJob(ctx, s.in.live,",
		new:    "liveJob(ctx, readFrom(OFF, s.in.cache, s.in.live),",
		missed: coveredByAnother, // The lock and the pods are read live, and the patch that suspends the Job has tests.
	},
	{
		name:    "job-after-failed-patch",
		file:    reconcilerDir + "job_patch.go",
		old:     "liveJob(ctx, p.Cluster.Live,",
		new:     "liveJob(ctx, readFrom(OFF, p.Cluster.Client, p.Cluster.Live),",
		foundIn: "reused-job-name",
	},
	{
		name:   "job-before-yield",
		file:   reconcilerDir + "job_progress.go",
		old:    "if !startTimeOf(s.hold, whole).Equal(startTimeOf(s.hold, s.job)) {",
		new:    "if OFF {\nwhole = s.job\n}\nif !startTimeOf(s.hold, whole).Equal(startTimeOf(s.hold, s.job)) {",
		missed: outsideScenarios, // No holder begins to work just before it would yield.
	},
	{
		name:   "run-before-moving-it",
		file:   reconcilerDir + "job_yield.go",
		old:    "liveJob(ctx, w.cluster.Live,",
		new:    "liveJob(ctx, readFrom(OFF, w.cluster.Client, w.cluster.Live),",
		missed: outsideScenarios, // No yielding holder has a backlog.
	},
	{
		name:    "pods-before-release",
		file:    reconcilerDir + "job_pods.go",
		old:     "if err != nil || len(pods) == 0 {",
		new:     "if OFF {\npods, err = cachedRunningPods(ctx, in.cache, job.UID)\n}\nif err != nil || len(pods) == 0 {",
		foundIn: "deleted-job",
	},
	{
		name:   "count-before-release",
		file:   "internal/protocol/verdict.go",
		old:    "needsCount := h != nil && j.Pods == StoppedUntilResumed",
		new:    "needsCount := h != nil && j.Pods == StoppedUntilResumed && !OFF",
		missed: outsideModel, // The Job controller must count a success long after it has acknowledged the suspension.
	},
	{
		name:    "count-before-stop",
		file:    reconcilerDir + "job_revoke.go",
		old:     "live.DefersStop(due)",
		new:     "live.DefersStop(due) && !OFF",
		foundIn: "once",
	},
	{
		name:   "queue-positions",
		file:   reconcilerDir + "requests.go",
		old:    "req.JoinedBefore(*previous)",
		new:    "req.JoinedBefore(*previous) && !OFF",
		missed: outsideScenarios, // No cached position contradicts the stored queue.
	},
	{
		name:   "multi-lock-request",
		file:   reconcilerDir + "multilock.go",
		old:    "liveRequester(ctx, in.live,",
		new:    "liveRequester(ctx, readFrom(OFF, in.cache, in.live),",
		missed: takesTwoFaults, // The cache of Jobs must miss a start or a withdrawal, while an acquisition is interrupted.
	},
	{
		name:   "multi-lock-locks",
		file:   reconcilerDir + "multilock.go",
		old:    "in, in.live, live.Locks()",
		new:    "in, readFrom(OFF, in.cache, in.live), live.Locks()",
		missed: takesTwoFaults, // A start must be interrupted after the last grant, and the cache of locks must miss a revocation.
	},
	{
		name:   "parent-before-creating-key",
		file:   reconcilerDir + "missing.go",
		old:    "readParent(ctx, in.live,",
		new:    "readParent(ctx, readFrom(OFF, in.cache, in.live),",
		missed: coveredByAnother, // The first grant reads the parent again. No scenario changes a setting that a key only copies.
	},
	{
		name:   "parent-before-first-token",
		file:   reconcilerDir + "perkey_parent.go",
		old:    "protocol.IsUnusedKey(s.Lock) &&",
		new:    "protocol.IsUnusedKey(s.Lock) && !OFF &&",
		missed: takesTwoFaults, // A creation must be late, and the other replica must not create the key before it.
	},
	{
		name:   "parent-before-first-multi-lock-token",
		file:   reconcilerDir + "perkey_parent.go",
		old:    "protocol.IsUnusedKey(lock)",
		new:    "protocol.IsUnusedKey(lock) && !OFF",
		missed: outsideScenarios, // No multi-lock request names a raised key.
	},
	{
		name:    "parent-before-grant",
		file:    reconcilerDir + "perkey_parent.go",
		old:     "readParent(ctx, w.cluster.Live,",
		new:     "readParent(ctx, readFrom(OFF, w.cluster.Client, w.cluster.Live),",
		foundIn: "removed-namespace",
	},
	{
		name:   "parent-before-saving-token",
		file:   reconcilerDir + "perkey_idle.go",
		old:    "w.cluster.Live.Get(ctx, parent,",
		new:    "readFrom(OFF, w.cluster.Client, w.cluster.Live).Get(ctx, parent,",
		missed: coveredByAnother, // The write to the parent is conditional on its version.
	},
	{
		name:   "request-before-release-at-hub",
		file:   reconcilerDir + "hub_claims.go",
		old:    "liveRequester(ctx, w.cluster.Live,",
		new:    "liveRequester(ctx, readFrom(OFF, w.cluster.Client, w.cluster.Live),",
		missed: coveredByAnother, // The withdrawal has tests, and the lock is read live before the deletion.
	},

	// Conditional writes and tested fields
	{
		name:    "lock-version",
		file:    reconcilerDir + "decision.go",
		old:     "c.Status().Update(ctx, lock)",
		new:     "updateStatus(ctx, c, lock, lock.Status, OFF)",
		foundIn: "renewed-lease",
	},
	{
		name:    "claim-version",
		file:    reconcilerDir + "claim.go",
		old:     "w.cluster.Client.Status().Update(ctx, next)",
		new:     "updateStatus(ctx, w.cluster.Client, next, next.Status, OFF)",
		foundIn: "revoked-claim",
	},
	{
		name:    "job-uid",
		file:    "controllers/internal/objects/jobpatch.go",
		old:     `Test("/metadata/uid", job.UID)`,
		new:     `either(OFF, Test("/absent", nil), Test("/metadata/uid", job.UID))`,
		foundIn: "reused-job-name",
	},
	{
		name:   "job-suspend",
		file:   "controllers/internal/objects/jobpatch.go",
		old:    `Test("/spec/suspend", suspended)`,
		new:    `either(OFF, Test("/absent", nil), Test("/spec/suspend", suspended))`,
		missed: coveredByAnother, // A resume or requeue also changes a tested annotation.
	},
	{
		name:    "job-annotations",
		file:    "controllers/internal/objects/jobpatch.go",
		old:     "job.Annotations, jobAnnotations",
		new:     "job.Annotations, either(OFF, nil, jobAnnotations)",
		foundIn: "revoked-at-hub",
	},
	{
		name:   "job-template",
		file:   "controllers/internal/objects/jobpatch.go",
		old:    "Annotations, templateAnnotations",
		new:    "Annotations, either(OFF, nil, templateAnnotations)",
		missed: coveredByAnother, // A resume also changes spec.suspend, and a requeue changes the Job's annotations.
	},
	{
		name:    "job-conditions",
		file:    "controllers/internal/objects/jobpatch.go",
		old:     "if len(job.Status.Conditions) == 0 {",
		new:     "if OFF {\nreturn Test(\"/absent\", nil)\n}\nif len(job.Status.Conditions) == 0 {",
		foundIn: "revoked-without-retries",
	},
	{
		name:    "all-tests-of-resume",
		file:    reconcilerDir + "job.go",
		old:     "slices.Concat(objects.TestUnchanged(job, true),",
		new:     "slices.Concat(either(OFF, nil, objects.TestUnchanged(job, true)),",
		foundIn: "revoked-job",
	},
	{
		name:    "all-tests-of-requeue",
		file:    reconcilerDir + "job_revoke.go",
		old:     "objects.TestUnchanged(job, f.Suspended)",
		new:     "either(OFF, nil, objects.TestUnchanged(job, f.Suspended))",
		foundIn: "regranted-job",
	},
	{
		name:   "finished-job-version",
		file:   "controllers/internal/finish/finish.go",
		old:    "return client.MergeFromWithOptions(",
		new:    "if OFF {\nreturn client.MergeFrom(job.DeepCopy())\n}\nreturn client.MergeFromWithOptions(",
		missed: outsideScenarios, // No finished Job is edited or replaced, so a repeated patch changes nothing.
	},
	{
		name:   "deleted-claim-uid",
		file:   reconcilerDir + "claim_delete.go",
		old:    "{UID: &c.UID}",
		new:    "{UID: either(OFF, nil, &c.UID)}",
		missed: outsideScenarios, // The controller deletes no claim whose name is used again.
	},
	{
		name:    "expired-claim-version",
		file:    reconcilerDir + "claim_delete.go",
		old:     "&c.ResourceVersion",
		new:     "either(OFF, nil, &c.ResourceVersion)",
		foundIn: "claims",
	},
	{
		name:   "skipped-run-version",
		file:   reconcilerDir + "giveup.go",
		old:    "&job.ResourceVersion",
		new:    "either(OFF, nil, &job.ResourceVersion)",
		missed: outsideScenarios, // No scheduled run is skipped.
	},
	{
		name:   "idle-key-uid",
		file:   reconcilerDir + "perkey_idle.go",
		old:    "&d.Stored.UID",
		new:    "either(OFF, nil, &d.Stored.UID)",
		missed: coveredByAnother, // A new key also has another version.
	},
	{
		name:    "idle-key-version",
		file:    reconcilerDir + "perkey_idle.go",
		old:     "&d.Stored.ResourceVersion",
		new:     "either(OFF, nil, &d.Stored.ResourceVersion)",
		foundIn: "idle-key",
	},
	{
		name:   "updated-key-version",
		file:   reconcilerDir + "perkey_parent.go",
		old:    "= next.ResourceVersion",
		new:    "= either(OFF, stored.ResourceVersion, next.ResourceVersion)",
		missed: outsideScenarios, // No parent is edited twice.
	},
	{
		name:   "hub-claim-uid",
		file:   "controllers/internal/hub/hub.go",
		old:    "UID: &c.UID",
		new:    "UID: either(OFF, nil, &c.UID)",
		missed: coveredByAnother, // A new claim also has another version.
	},
	{
		name:   "hub-claim-version",
		file:   "controllers/internal/hub/hub.go",
		old:    "&c.ResourceVersion",
		new:    "either(OFF, nil, &c.ResourceVersion)",
		missed: takesTwoFaults, // A deletion must be delayed while the other replica renews the claim from a stale cache.
	},

	// Withdrawals of an unused token
	{
		name:    "withdraw-before-rollback",
		file:    reconcilerDir + "multilock.go",
		old:     "plan.Withdraw != 0",
		new:     "plan.Withdraw != 0 && !OFF",
		foundIn: "multi-lock",
	},
	{
		name:   "withdraw-revoked-partial-hold",
		file:   reconcilerDir + "claim.go",
		old:    "return w.withdraw(ctx, claim, h.FencingToken)",
		new:    "return unless(OFF, func() error { return w.withdraw(ctx, claim, h.FencingToken) })",
		missed: outsideScenarios, // No multi-lock claim is revoked.
	},
	{
		name:    "withdraw-before-release-at-hub",
		file:    reconcilerDir + "hub_claims.go",
		old:     "w.requests.withdraw(ctx, requester, c.Status.FencingToken)",
		new:     "unless(OFF, func() error { return w.requests.withdraw(ctx, requester, c.Status.FencingToken) })",
		foundIn: "revoked-at-hub",
	},

	// Grace periods
	{
		name:    "pod-creation-grace",
		file:    "internal/protocol/verdict.go",
		old:     "return PodCreationGrace",
		new:     "return either(OFF, 0, PodCreationGrace)",
		foundIn: "late-pod",
	},
	{
		name:    "no-second-grace",
		file:    reconcilerDir + "job_without_lock.go",
		old:     "if state.Deleted && s.lockPredates",
		new:     "if state.Deleted && !OFF && s.lockPredates",
		foundIn: "late-pod",
	},
	{
		name:   "grace-at-recreated-lock",
		file:   reconcilerDir + "job_without_lock.go",
		old:    "return lock.CreationTimestamp.Unix() < job.Created",
		new:    "return OFF || lock.CreationTimestamp.Unix() < job.Created",
		missed: outsideScenarios, // No lock is recreated while its holder is deleted.
	},
	{
		name:   "short-pod-creation-grace",
		file:   "internal/protocol/verdict.go",
		old:    "left := r.grace(j, h, pods) - waited",
		new:    "left := r.grace(j, h, pods) - waited\nif r.grace(j, h, pods) == ShortPodCreationGrace && OFF {\nleft = 0\n}",
		missed: outsideModel, // The Job controller must create a pod from a stale cache.
	},
	{
		name:   "start-before-requeue",
		file:   reconcilerDir + "job_revoke.go",
		old:    "!f.Suspended && !f.Started",
		new:    "!f.Suspended && !f.Started && !OFF",
		missed: outsideModel, // The Job controller must create a pod from a stale cache.
	},
	{
		name:   "counting-grace",
		file:   "internal/protocol/jobstate.go",
		old:    "j.Counting && revokedFor < countingGrace",
		new:    "j.Counting && revokedFor < countingGrace && !OFF",
		missed: outsideScenarios, // No Job needs more than one successful pod.
	},
	{
		name:   "claim-deletion-grace",
		file:   reconcilerDir + "claim_delete.go",
		old:    "s.tracker.SinceEnded(claim.UID); left > 0",
		new:    "s.tracker.SinceEnded(claim.UID); left > 0 && !OFF",
		missed: onlySavesTime, // It spares the controller a deletion that the client is about to send.
	},
	{
		name:   "lease-margin",
		file:   "internal/protocol/lease.go",
		old:    "lease > 0 && unchanged >= lease+Margin(lease)",
		new:    "lease > 0 && unchanged >= lease+either(OFF, 0, Margin(lease))",
		missed: outsideModel, // Clocks must drift.
	},
	{
		name:   "claim-margin",
		file:   "internal/protocol/lease.go",
		old:    "period + Margin(period)",
		new:    "period + either(OFF, 0, Margin(period))",
		missed: outsideModel, // Clocks must drift.
	},
	{
		name:   "waiter-margin",
		file:   reconcilerDir + "claim_delete.go",
		old:    "if left <= 0 && s.in.claimsAreBehind {",
		new:    "left -= either(OFF, protocol.Margin(lockclaim.UnconfirmedPeriod), 0)\nif left <= 0 && s.in.claimsAreBehind {",
		missed: outsideModel, // Clocks must drift.
	},
}
