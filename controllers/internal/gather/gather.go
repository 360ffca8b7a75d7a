// Package gather reads all that a decision about a lock needs.
package gather

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	clientevents "k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/seen"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// GraceOfClaim is how long after the end of a leased hold its holder has to delete the
// LockClaim. After that, the controller does it. The controller itself tries for as long to
// delete the claim of a stale hold. After that, it writes into the claim's status that the
// hold has ended.
const GraceOfClaim = 10 * time.Second

// UnwatchedPause is how long until the controller looks at a lock again, if something that
// matters to the lock is shown by no watch.
const UnwatchedPause = 5 * time.Second

// countingPause is how long until a Job is judged again whose pod the Job controller has yet to count.
const countingPause = time.Second

// MaxBackoff is the longest pause between two tries. So a lock is served within this time
// after the API server is back.
const MaxBackoff = 10 * time.Second

// cacheLag is how long a read waits until the cache shows this process's own writes. After
// that, it goes to the API server.
const cacheLag = 3 * time.Second

// Cluster has what the controller needs to reach the cluster.
type Cluster struct {
	// Client writes, and reads from a cache that shows this process's own writes.
	Client client.Client
	// Live reads at the API server.
	Live client.Reader
	// Clock has two readings: the wall clock is written down, and the monotonic clock
	// measures how long something has been observed.
	Clock clock.PassiveClock
	// Events records what people should know.
	Events clientevents.EventRecorder
	// Elected is closed when this replica begins to lead.
	Elected <-chan struct{}
}

// Leads reports whether this replica leads.
func (c *Cluster) Leads() bool {
	select {
	case <-c.Elected:
		return true
	default:
		return false
	}
}

// Reader reads the cluster, and knows what the watches have shown. It is safe for
// concurrent use for different locks.
type Reader struct {
	*Cluster
	Contenders *queue.Contenders
	Seen       *seen.Observations
	Told       *events.Told
	Pods       *PodEnds
	Server     *ServerClock
	Hubs       *hub.Hubs
	// InScope reports whether the controller serves a namespace.
	InScope func(namespace string) bool
}

// NewReader returns a Reader that has seen nothing yet.
func NewReader(c *Cluster) *Reader {
	return &Reader{Cluster: c, Contenders: queue.New(), Seen: seen.New(c.Clock), Told: events.NewTold(c.Leads), InScope: func(string) bool { return true }}
}

// Facts is what one reconcile has read. It reads Jobs and claims before it writes the lock.
// So if the write succeeds, the holds in it are newer than what was read of their Jobs and
// claims.
type Facts struct {
	Key            types.NamespacedName
	Lock           *v1alpha1.DistLock // nil: there is nothing to decide
	State          protocol.State
	Jobs           map[types.UID]*batchv1.Job
	Claims         map[types.UID]*v1alpha1.LockClaim
	MultiLocks     map[types.UID]MultiLock
	Observed       protocol.Observed
	BadRequests    []BadRequest
	ClaimsToDelete []*v1alpha1.LockClaim       // which their holders should have deleted
	ClaimsExpired  []ExpiredClaim              // which nobody has renewed
	LookAgainIn    time.Duration               // how long until another look may find more; zero: only a watch can tell
	PodsLeft       map[types.UID][]corev1.Pod  // by Job: pods that must terminate before the hold ends
	LatePods       map[types.UID]time.Duration // by deleted Job: for how much longer another pod may be created
	InHub          map[types.UID]string        // by who wants several locks: the one that lives in a hub, or ""
	Blocker        Blocker
	Pause          *v1alpha1.LockClaim // the claim that pauses the lock, if any
	AtHub          AtHub
	elsewhere      map[types.UID]string // by Job: its namespace, if it is not that of the lock
	reserver       types.UID            // the multi-lock request that may reserve locks, if any
	podsOfSessions map[types.UID]*v1alpha1.ObjectRef
	Make           *v1alpha1.DistLock // the lock to make, because somebody wants it and it is for a key; nil: none
	Remedy         string             // what people can do if the lock does not exist
	lagging        bool               // the cache takes too long to show this process's own writes
	Written        bool               // this reconcile has written Lock
}

// noteNamespace notes where the Job of a hold or request is.
func (g *Facts) noteNamespace(ref *v1alpha1.ObjectRef) {
	if namespace := protocol.NamespaceOf(ref, g.Key.Namespace); namespace != g.Key.Namespace {
		g.elsewhere[ref.UID] = namespace
	}
}

func (g *Facts) namespaceOf(job types.UID) string {
	if namespace, found := g.elsewhere[job]; found {
		return namespace
	}
	return g.Key.Namespace
}

// IsElsewhere reports whether a request comes from another namespace than that of the lock. People
// there are not told who holds it.
func (g *Facts) IsElsewhere(r protocol.Request) bool {
	return protocol.NamespaceOf(r.Ref, g.Key.Namespace) != g.Key.Namespace
}

// WhyBarred returns why the lock is never granted to a request, or nil.
func (g *Facts) WhyBarred(r protocol.Request) error { return g.State.WhyBarred(r, g.Key.Namespace) }

// requester returns the Job or claim behind a ref, or nil if none was read.
func (g *Facts) requester(ref *v1alpha1.ObjectRef) objects.Requester {
	switch {
	case ref == nil:
	case g.Jobs[ref.UID] != nil:
		return objects.Job{Job: g.Jobs[ref.UID]}
	case g.Claims[ref.UID] != nil:
		return objects.Claim{LockClaim: g.Claims[ref.UID]}
	}
	return nil
}

// requestOf returns the request of the Job or claim behind a ref, or the zero value.
func (g *Facts) requestOf(ref *v1alpha1.ObjectRef) protocol.Request {
	if r := g.requester(ref); r != nil {
		return r.Request(g.Lock.Spec)
	}
	return protocol.Request{}
}

// ExpiredClaim is a claim to delete unless it is renewed first.
type ExpiredClaim struct {
	*v1alpha1.LockClaim
	Why string
}

// BadRequest is a Job whose annotations ask for something impossible.
type BadRequest struct {
	Job *batchv1.Job
	Err error
}

// Gather reads the lock with the given reader, and everything else that the decision needs.
// An object that the cache doesn't show counts as gone only when the API server has said
// so.
func (r *Reader) Gather(ctx context.Context, locks client.Reader, key types.NamespacedName) (Facts, error) {
	g := Facts{
		Key: key, Jobs: map[types.UID]*batchv1.Job{}, Claims: map[types.UID]*v1alpha1.LockClaim{},
		PodsLeft: map[types.UID][]corev1.Pod{}, LatePods: map[types.UID]time.Duration{}, InHub: map[types.UID]string{}, elsewhere: map[types.UID]string{},
		podsOfSessions: map[types.UID]*v1alpha1.ObjectRef{}, MultiLocks: map[types.UID]MultiLock{},
	}
	if err := r.gatherLock(ctx, locks, &g); err != nil || g.Lock == nil {
		return g, err
	}
	r.gatherHub(ctx, &g)
	if err := r.gatherHolds(ctx, &g); err != nil {
		return g, err
	}
	if err := r.gatherRequests(ctx, &g); err != nil {
		return g, err
	}
	if err := r.gatherPause(ctx, &g); err != nil {
		return g, err
	}
	r.judgeRenewals(&g)
	// A status can name any Job. Without its request, the controller neither changes nor describes it.
	maps.DeleteFunc(g.Jobs, func(_ types.UID, job *batchv1.Job) bool { return !requestsLock(job, key) })
	r.findUnusedGrants(ctx, &g)
	err := r.gatherMultiLocks(ctx, &g)
	return g, err
}

// judgeRenewals finds the claims that have to be renewed, and were not.
func (r *Reader) judgeRenewals(g *Facts) {
	for _, c := range queue.ByUID(g.Claims) {
		if c.Spec.RenewSeconds == nil || protocol.IsPause(c) {
			continue
		}
		if left := protocol.UntilClaimExpires(c, r.Seen.UnrenewedFor(c)); left > 0 {
			g.LookAgainIn = protocol.Soonest(g.LookAgainIn, left)
		} else {
			g.ClaimsExpired = append(g.ClaimsExpired, ExpiredClaim{c, fmt.Sprintf("was not renewed within %d seconds", *c.Spec.RenewSeconds)})
		}
	}
}

func (r *Reader) gatherLock(ctx context.Context, locks client.Reader, g *Facts) (err error) {
	lock := &v1alpha1.DistLock{}
	if locks == r.Client {
		err = r.read(ctx, g, g.Key, lock)
	} else {
		err = locks.Get(ctx, g.Key, lock)
	}
	// A cache that lags may show an old version again. That would look like another change
	// of the lock.
	if apierrors.IsNotFound(err) || (err == nil && r.Seen.IsOld(lock)) {
		err = r.Live.Get(ctx, g.Key, lock)
	}
	if apierrors.IsNotFound(err) {
		return r.gatherMissingLock(ctx, g)
	}
	if err != nil {
		return fmt.Errorf("reading DistLock %s: %w", g.Key, err)
	}
	r.Observe(lock)
	g.Lock = lock
	g.State, err = protocol.StateOf(lock)
	return err
}

// gatherHolds finds out the facts about each hold.
func (r *Reader) gatherHolds(ctx context.Context, g *Facts) error {
	g.Observed.ClosedFor, g.Observed.CountedFor = r.Seen.ClosedFor(g.Lock.UID), r.Seen.CountedFor(g.Lock.UID)
	g.Observed.Holds = make(map[string]protocol.HoldFacts, len(g.Lock.Status.Holders))
	for _, h := range g.Lock.Status.Holders {
		var facts protocol.HoldFacts
		var err error
		switch queue.KindOf(h.Ref) {
		case queue.Job:
			g.noteNamespace(h.Ref)
			facts, err = r.jobHold(ctx, g, h)
		case queue.Claim:
			facts, err = r.claimHold(ctx, g, h)
		case queue.Other:
			if protocol.InSession(h) {
				facts, err = r.sessionHold(ctx, g, h)
			}
		}
		if err != nil {
			return err
		}
		facts.Ended = facts.Ended || r.Pods.hasEnded(g.Key, h)
		facts.Unchanged, facts.Held = r.Seen.HoldAge(g.Lock.UID, h.Owner)
		if err := r.judgeAtHub(ctx, g, h, &facts); err != nil {
			return err
		}
		g.Observed.Holds[h.Owner] = facts
	}
	return nil
}

// isGrantedAnew reports whether somebody who wants several locks has only got a greater token.
func isGrantedAnew(l *v1alpha1.DistLock, uid types.UID) bool {
	return slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool {
		return h.Ref != nil && h.Ref.UID == uid && h.Ref.APIVersion == v1alpha1.SeveralLocks
	})
}

// Observe notes a version of a lock, and which holds have ended since the version before.
func (r *Reader) Observe(l *v1alpha1.DistLock) {
	key := client.ObjectKeyFromObject(l)
	for _, uid := range r.Seen.ObserveLock(l) {
		if isGrantedAnew(l, uid) {
			continue
		}
		r.Contenders.HoldEnded(key, uid)
		if _, there := r.Contenders.Find(key, uid); !there {
			r.Told.Forget(uid) // the Job may have been told something after it was deleted
		}
	}
}
