package simulation

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

var (
	twinSeeds = flag.Uint64("twin-seeds", 3, "number of seeds with which the weekly test runs every twin workload")
	// The cost of a workload grows with the square of its holders, so the limits of batching are scaled down to them.
	twinHolders = flag.Int("twin-holders", 12, "number of background holders of a twin workload; 64 uses the real limits")
)

const (
	// twinPeriod is for how long a twin workload makes requests, and twinWarmUp how long its locks take to become large.
	twinPeriod = 12 * time.Second
	twinWarmUp = 4 * time.Second
	// twinWork is the shortest work of a background request. The longest takes a quarter more.
	twinWork = 4 * time.Second
	// twinInterval is for how long a lock with -twin-holders collects handovers.
	twinInterval = 640 * time.Millisecond
	// twinSpare is the capacity that a lock with room has for the subject's requests.
	twinSpare = 40
	// twinTimeout is the timeout of the background requests, in seconds, if their lock has room.
	twinTimeout = 2
	// twinNoise covers the random latencies, which differ between twins, such as that of starting a pod.
	twinNoise = time.Second
	// minTwinUse is the least use of the permits with batching, as a fraction of that without it.
	minTwinUse = 0.9
)

// twinSubject is a kind of request. Some kinds turn batching off for their whole lock, so each has its own workloads.
type twinSubject struct {
	name  string
	kinds []requestKind
	locks string
	hub   bool
	// isBatched means that the workload must need fewer writes with batching.
	isBatched bool
}

var (
	oneLockTwins              = twinSubject{name: "one lock", kinds: boundKinds, locks: "a", isBatched: true}
	applicationTwins          = twinSubject{name: "applications", kinds: []requestKind{program}, locks: "a"}
	multiLockTwins            = twinSubject{name: "multi-lock", kinds: boundKinds, locks: "a,b"}
	multiLockApplicationTwins = twinSubject{name: "multi-lock applications", kinds: []requestKind{program}, locks: "a,b"}
	hubTwins                  = twinSubject{name: "hub", kinds: boundKinds, locks: "a", hub: true}
)

// twinOption is an option of a request, or something that happens to one.
type twinOption struct {
	// kinds are those that support it, and singleLock excludes multi-lock requests.
	kinds      []requestKind
	singleLock bool
	// blocks means that later requests wait for it although the lock has room, so only a workload with a backlog has it.
	// drains means that it also waits for all holders.
	blocks, drains bool
	apply          func(*twinRequest)
}

var twinOptions = []twinOption{
	{kinds: allKinds, apply: func(*twinRequest) {}},
	{kinds: allKinds, apply: func(r *twinRequest) { r.ahead = 60 }},
	{kinds: allKinds, singleLock: true, apply: func(r *twinRequest) { r.permits = 2 }},
	{kinds: allKinds, blocks: true, drains: true, apply: func(r *twinRequest) { r.mode = v1alpha1.Exclusive }},
	{kinds: allKinds, singleLock: true, blocks: true, drains: true, apply: func(r *twinRequest) { r.once = "exclusive" }},
	{kinds: boundKinds, apply: func(r *twinRequest) { r.skip = true }},
	{kinds: boundKinds, apply: func(r *twinRequest) { r.timeout = 1 }},
	{kinds: boundKinds, apply: func(r *twinRequest) { r.timeout = 5 }},
	{kinds: boundKinds, singleLock: true, apply: func(r *twinRequest) { r.guest = true }},
	{kinds: boundKinds, singleLock: true, apply: func(r *twinRequest) { r.permits, r.timeout = 1000, 3 }},
	{kinds: []requestKind{job}, singleLock: true, apply: func(r *twinRequest) { r.mode, r.timeout = "Invalid", 3 }},
	{kinds: []requestKind{job}, apply: func(r *twinRequest) { r.scheduled = true }},
	{kinds: []requestKind{job}, apply: func(r *twinRequest) { r.parallelism, r.completions = 2, 2 }},
	{kinds: []requestKind{job}, apply: func(r *twinRequest) { r.isRevoked = true }},
	{kinds: []requestKind{job}, singleLock: true, apply: func(r *twinRequest) { r.group, r.isRepeated = "deploy", true }},
	{kinds: []requestKind{job}, singleLock: true, blocks: true, apply: func(r *twinRequest) {
		r.group, r.cancels, r.isRepeated, r.duration = "index", true, true, twinWork
	}},
	{kinds: []requestKind{claim}, singleLock: true, apply: func(r *twinRequest) { r.once, r.mode, r.isRepeated = "shared", v1alpha1.Shared, true }},
	{kinds: []requestKind{claim}, apply: func(r *twinRequest) { r.renewSeconds = 30 }},
	{kinds: []requestKind{claim}, apply: func(r *twinRequest) { r.podName = "starting" }},
	{kinds: []requestKind{program}, apply: func(r *twinRequest) { r.leaseSeconds = 3 }},
	{kinds: []requestKind{program}, singleLock: true, apply: func(r *twinRequest) { r.throughClaim = true }},
}

// twinRequest is a request of a twin workload.
type twinRequest struct {
	request
	at time.Duration
	// isRevoked makes an administrator revoke its first hold. isRepeated adds an equal request after twinRepeatDelay.
	isRevoked, isRepeated bool
}

const twinRepeatDelay = 2 * time.Second

// twinWorkload describes random demand for large semaphores, with each option of one subject.
type twinWorkload struct {
	twinSubject
	replicas int
	// hasBacklog means that the demand exceeds the permits. Otherwise the locks always have room.
	hasBacklog bool
	seed       uint64
}

func (tw twinWorkload) capacity() int32 {
	if tw.hasBacklog {
		return int32(*twinHolders)
	}
	return 2*int32(*twinHolders) + twinSpare
}

func twinTimePerHolder() time.Duration { return twinInterval / time.Duration(*twinHolders) }

// background returns the Jobs and claims that keep one lock large and changing hands.
func (tw twinWorkload) background(w *world, lock string) (all []twinRequest) {
	const meanWork = twinWork * 9 / 8
	gap := meanWork / time.Duration(*twinHolders)
	timeout := int32(twinTimeout)
	if tw.hasBacklog {
		timeout = 0
	}
	for at := time.Duration(0); at < twinPeriod; at += gap/2 + w.randomDuration(gap) {
		r := request{kind: pick(w, job, claim, claim, claim), locks: lock, timeout: timeout, duration: twinWork + w.randomDuration(twinWork/4)}
		all = append(all, twinRequest{request: r, at: at})
	}
	return all
}

// subjects returns a request for each option of each of the subject's kinds.
func (tw twinWorkload) subjects(w *world) (all []twinRequest) {
	for _, option := range twinOptions {
		isUnsupported := option.singleLock && protocol.IsMultiLock(tw.locks)
		if isUnsupported || option.blocks && !tw.hasBacklog {
			continue
		}
		for _, kind := range tw.kinds {
			if !slices.Contains(option.kinds, kind) {
				continue
			}
			r := twinRequest{request: request{kind: kind, locks: tw.locks, duration: time.Second}}
			r.at = twinWarmUp + w.randomDuration(twinPeriod/2)
			if option.drains { // the lock is small afterwards
				r.at = twinPeriod - w.randomDuration(time.Second)
			}
			option.apply(&r)
			all = append(all, r)
			if r.isRepeated {
				r.at += twinRepeatDelay
				all = append(all, r)
			}
		}
	}
	return all
}

// twinResult is what became of a workload.
type twinResult struct {
	requests []*request
	// starts has when each request first began to work, unless it never did.
	starts map[*request]time.Duration
	// use is the permit time that work has used during twinPeriod.
	use time.Duration
	// lockWrites counts the versions of the locks that were stored between twinWarmUp and the end of twinPeriod.
	lockWrites int
	// interval is the documented time for which the locks have collected handovers at their largest.
	interval time.Duration
}

// run runs the workload until all its requests have ended. ok is false after a failure.
func (tw twinWorkload) run(t *testing.T, isBatched bool) (result twinResult, ok bool) {
	result.starts = map[*request]time.Duration{}
	w := simulate(t, tw.seed, func(w *world) {
		limits := protocol.Limits{BatchHolders: *twinHolders / 2, BatchTimePerHolder: twinTimePerHolder()}
		if !isBatched {
			limits.BatchHolders = math.MaxInt
		}
		w.setLimits(limits)
		plan := tw.subjects(w) // first, because the twins draw different random numbers later
		for _, lock := range protocol.LockNames(tw.locks) {
			plan = append(plan, tw.background(w, lock)...)
		}
		tw.setUp(w)
		result.requests = make([]*request, len(plan))
		for i, r := range plan {
			w.after(r.at, nil, func() { result.requests[i] = r.submit(w) })
		}
		w.runFor(twinWarmUp)
		before := len(w.lockVersions())
		w.runFor(twinPeriod - twinWarmUp)
		result.lockWrites = len(w.lockVersions()) - before
		end := w.now
		w.runFor(twinRepeatDelay)
		for _, r := range result.requests {
			w.within(5*time.Minute, "all requests end", r.ended)
		}
		result.measure(w, end)
	})
	return result, w.failure == ""
}

func (tw twinWorkload) setUp(w *world) {
	for _, lock := range protocol.LockNames(tw.locks) {
		w.local.createLock(lock, spec{MaxHoldPolicy: requeue, Capacity: new(tw.capacity()), Remember: 10, AllowedNamespaces: []string{guestNamespace}})
	}
	if tw.hub {
		w.addHub()
		w.moveToHub("a")
	}
	for _, c := range w.clusters() {
		for range tw.replicas {
			c.startReplica()
		}
		c.elect()
	}
	w.runFor(2 * time.Second)
}

func (r twinRequest) submit(w *world) *request {
	submitted := w.local.submit(r.request)
	if r.isRevoked {
		w.spawn(nil, func() {
			w.await(&w.local.changed, submitted.started)
			owner := protocol.JobOwner(submitted.name, submitted.object.GetUID())
			w.local.editStatus("a", func(s protocol.State) protocol.State { return must(s.Revoke(owner, time.Now())) })
		})
	}
	return submitted
}

// measure fills in a result. end is that of twinPeriod.
func (result *twinResult) measure(w *world, end time.Duration) {
	for _, work := range w.runs {
		if _, hasStarted := result.starts[work.request]; !hasStarted {
			result.starts[work.request] = work.began
		}
		result.use += max(min(work.until, end)-work.began, 0) * time.Duration(max(work.permits, 1))
	}
	for _, l := range w.lockVersions() {
		result.interval = max(result.interval, time.Duration(len(l.Status.Holders))*twinTimePerHolder())
	}
}

// lockVersions returns every version of a lock that was stored so far.
func (w *world) lockVersions() (all []*v1alpha1.DistLock) {
	for _, c := range w.clusters() {
		for _, version := range c.history {
			if l, isLock := version.Object.(*v1alpha1.DistLock); isLock {
				all = append(all, l)
			}
		}
	}
	return all
}

// isNearDeadline reports whether a request has started so close to its timeout, or to its successor's arrival, that the
// documented delay can change its outcome.
func (tw twinWorkload) isNearDeadline(result twinResult, i int) bool {
	r := result.requests[i]
	start, hasStarted := result.starts[r]
	if !hasStarted || !tw.hasBacklog { // a lock with room grants every request before it times out
		return false
	}
	waited := start - r.created
	// Each handover that the request has waited for can add one interval. Deadlines count from whole seconds.
	handovers := 1 + waited/twinWork
	delay := time.Duration(1+int64(handovers))*twinInterval + time.Second
	switch {
	case r.skip:
		return true
	case r.timeout > 0:
		return waited+delay >= time.Duration(r.timeout)*time.Second
	case r.group != "":
		return waited+delay >= twinRepeatDelay
	}
	return false
}

// differences describes how batching has harmed a workload.
func (tw twinWorkload) differences(batched, plain twinResult) (found []string) {
	for i, with := range batched.requests {
		without := plain.requests[i]
		if with.outcome != without.outcome && !tw.isNearDeadline(batched, i) && !tw.isNearDeadline(plain, i) {
			found = append(found, fmt.Sprintf("%s for %s ends as %s, but as %s without batching", with.name, with.locks, with.outcome, without.outcome))
		}
		if !tw.hasBacklog && with.started() && without.started() {
			if added := batched.starts[with] - plain.starts[without]; added > batched.interval+twinNoise {
				found = append(found, fmt.Sprintf("%s for %s starts %s later than without batching", with.name, with.locks, added))
			}
		}
	}
	if use := float64(batched.use) / float64(plain.use); use < minTwinUse {
		found = append(found, fmt.Sprintf("the permits are used %.0f%% as much as without batching", 100*use))
	}
	return found
}

func (tw twinWorkload) compare(t *testing.T) {
	batched, batchedOK := tw.run(t, true)
	plain, plainOK := tw.run(t, false)
	if !batchedOK || !plainOK {
		return
	}
	t.Logf("%d requests, %d writes instead of %d, use of permits %.1f%%",
		len(batched.requests), batched.lockWrites, plain.lockWrites, 100*float64(batched.use)/float64(plain.use))
	if found := tw.differences(batched, plain); len(found) > 0 {
		t.Error(strings.Join(found, "\n"))
	}
	if tw.isBatched && 2*batched.lockWrites > plain.lockWrites {
		t.Errorf("batching has left %d of %d writes", batched.lockWrites, plain.lockWrites)
	}
}

// The same workload on a large lock has the same outcomes with and without batching, and uses its permits about as well.
// While the lock has room, no request starts more than one interval later.
func TestLargeSemaphore_Twins(t *testing.T) {
	t.Parallel()
	compareTwins(t, []twinWorkload{
		{twinSubject: oneLockTwins, replicas: 1},
		{twinSubject: oneLockTwins, replicas: 2, hasBacklog: true},
		{twinSubject: applicationTwins, replicas: 2},
		{twinSubject: multiLockTwins, replicas: 1},
		{twinSubject: multiLockApplicationTwins, replicas: 1},
		{twinSubject: hubTwins, replicas: 1},
	})
}

// That holds for every subject, with one and two replicas, and with and without a backlog.
func TestLargeSemaphore_AllTwins_Weekly(t *testing.T) {
	t.Parallel()
	var all []twinWorkload
	for seed := *firstSeed; seed < *firstSeed+*twinSeeds; seed++ {
		for _, subject := range []twinSubject{oneLockTwins, applicationTwins, multiLockTwins, multiLockApplicationTwins, hubTwins} {
			for _, replicas := range []int{1, 2} {
				for _, hasBacklog := range []bool{false, true} {
					all = append(all, twinWorkload{twinSubject: subject, replicas: replicas, hasBacklog: hasBacklog, seed: seed})
				}
			}
		}
	}
	compareTwins(t, all)
}

func compareTwins(t *testing.T, workloads []twinWorkload) {
	for _, tw := range workloads {
		t.Run(fmt.Sprintf("%s,replicas=%d,backlog=%t,seed=%d", tw.name, tw.replicas, tw.hasBacklog, tw.seed), tw.compare)
	}
}
