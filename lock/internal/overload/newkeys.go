package overload

import (
	"cmp"
	"container/list"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// This file limits how many per-key locks a client asks the controller to create at a time. A "key" is such a lock, and the
// controller creates it from its parent when it sees a claim for it. A flood of claims for new keys would build a backlog in
// the controller, in which requests time out before their keys exist. So a request that has found its key missing waits here
// for a Pass, without a claim. The limit grows while creations are fast, and shrinks while they are slow.

const (
	// A client has between one and maxCreations keys of a parent created at a time, and starts with initialCreations.
	// The maximum leaves room for its other requests and watches.
	initialCreations, maxCreations = 4, 32
	// slowCreation is the least duration of a creation that counts as a sign of a backlog in the controller.
	slowCreation = 500 * time.Millisecond
	// writesPerCreation is how many of the client's own writes a creation may take before it counts as that sign. A
	// distant client is slow without any backlog.
	writesPerCreation = 6
	// stuckCreation is how long a key that is never created can delay the others.
	stuckCreation = 10 * time.Second
)

// creationLimit is how many keys a client may have created at a time. It shrinks while creations are slow, so that
// the controller's backlog stays short however many clients there are.
type creationLimit struct {
	keys         float64
	fastestWrite time.Duration // of the client's claims
}

// after returns the limit after a creation of this duration has succeeded or was abandoned.
func (l creationLimit) after(took time.Duration, created bool) creationLimit {
	switch {
	case took > max(slowCreation, writesPerCreation*l.fastestWrite):
		l.keys = max(l.keys*3/4, 1)
	case created:
		l.keys = min(l.keys+0.5, maxCreations)
	}
	return l
}

// NewKeys has one client's requests for the keys of one parent that do not exist yet. It is safe for concurrent use.
//
// It serves the key with the earliest deadline first. That is FIFO order for equal timeouts, so the workers of a pool do
// not pass each other. Once a request has given up or has used two thirds of its time, the client is overloaded. It then
// serves the newest key first, because the oldest would time out before it exists, until no key with a deadline is waiting.
// Requests without a deadline never time out, so they always go before the others, in FIFO order. The requests for one key
// create their claims in order.
//
// A request makes these calls, in this order:
//
//  1. Join, when it has found its key missing.
//  2. Pass.MayQueue, on which it waits before it creates its claim.
//  3. Pass.Queued, when its claim exists.
//  4. Pass.Reject, only if the controller rejects the key.
//  5. Pass.Leave. A request that gives up can skip to Leave(false) from any step.
type NewKeys struct {
	mu              sync.Mutex
	limit           creationLimit
	creating        int                // the number of keys in keyCreating
	lastAnswer      time.Time          // when the controller last created or rejected a key
	rejection       error              // if it did the latter
	keys            map[string]*newKey // until a key is in keyEnded and has no unqueued request
	withoutDeadline list.List          // of *newKey, oldest first
	byDeadline      list.List          // of the other waiting *newKey, by deadline, earliest first
	byRecency       list.List          // of the keys in byDeadline, by their last request, newest first
	overloaded      bool               // byRecency decides the order instead of byDeadline
}

// keyState is the progress of a newKey. It only advances: NewKeys.begin sets keyCreating, and NewKeys.end sets keyEnded.
// A key skips keyCreating if all its requests give up first.
type keyState int

const (
	// keyWaiting means that the key is in NewKeys.withoutDeadline or NewKeys.byDeadline. None of its requests may create a claim.
	keyWaiting keyState = iota
	// keyCreating means that the key counts toward the limit. Its requests create their claims one at a time.
	keyCreating
	// keyEnded means that the key was created, rejected or abandoned, or has outlasted stuckCreation. It no longer counts
	// toward the limit. Its remaining requests still create their claims one at a time.
	keyEnded
)

// newKey is a missing key that the client has requested.
type newKey struct {
	name     string
	state    keyState
	unqueued []*Pass // the requests that have no claim yet, in FIFO order
	// Its elements in the lists of NewKeys, or nil. It is in withoutDeadline once one of its requests has had no deadline.
	withoutDeadline, byDeadline, byRecency *list.Element
	deadline                               time.Time   // the earliest of its requests, while it is in NewKeys.byDeadline
	began                                  time.Time   // when it entered keyCreating
	timer                                  *time.Timer // ends keyCreating after stuckCreation
}

// Pass is a request's place in NewKeys.
type Pass struct {
	newKeys  *NewKeys
	key      *newKey
	mayQueue chan struct{}
	open     func()      // idempotent
	late     *time.Timer // fires after two thirds of the request's time; nil without a deadline
}

// NewNewKeys returns a NewKeys without requests.
func NewNewKeys() *NewKeys {
	return &NewKeys{limit: creationLimit{keys: initialCreations}, keys: map[string]*newKey{}}
}

// IsAwaited reports whether a request for a missing key has no claim yet. A later one must then Join behind it.
func (g *NewKeys) IsAwaited(name string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	k := g.keys[name]
	return k != nil && k.state != keyEnded && len(k.unqueued) > 0
}

// AnswerSince reports whether the controller has created or rejected any of the keys since the given time. rejection
// is set if it has rejected the last one.
func (g *NewKeys) AnswerSince(t time.Time) (answered bool, rejection error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lastAnswer.After(t), g.rejection
}

// Join adds a request for a key. deadline is zero if it has none. The caller must call Leave.
func (g *NewKeys) Join(name string, deadline time.Time) *Pass {
	g.mu.Lock()
	defer g.mu.Unlock()
	k := g.keys[name]
	if k == nil {
		k = &newKey{name: name}
		g.keys[name] = k
	}
	if k.state == keyWaiting && k.withoutDeadline == nil {
		g.enlist(k, deadline)
	}
	p := &Pass{newKeys: g, key: k, mayQueue: make(chan struct{})}
	p.open = sync.OnceFunc(func() { close(p.mayQueue) })
	if !deadline.IsZero() {
		p.late = time.AfterFunc(time.Until(deadline)/3*2, g.recordLateRequest)
	}
	k.unqueued = append(k.unqueued, p)
	g.dispatch(k)
	return p
}

// enlist updates the positions of a waiting key that is not in withoutDeadline, after a request for it.
func (g *NewKeys) enlist(k *newKey, deadline time.Time) {
	switch {
	case deadline.IsZero():
		g.unlist(k)
		k.withoutDeadline = g.withoutDeadline.PushBack(k)
	case k.byDeadline == nil:
		k.byDeadline = g.byDeadline.PushBack(k)
		k.byRecency = g.byRecency.PushFront(k)
		g.advance(k, deadline)
	default:
		g.byRecency.MoveToFront(k.byRecency)
		if deadline.Before(k.deadline) {
			g.advance(k, deadline)
		}
	}
}

// advance sets the deadline of a key in byDeadline, and moves it before the keys whose deadline is later.
func (g *NewKeys) advance(k *newKey, deadline time.Time) {
	k.deadline = deadline
	place := k.byDeadline
	for ahead := place.Prev(); ahead != nil && ahead.Value.(*newKey).deadline.After(deadline); ahead = ahead.Prev() {
		place = ahead
	}
	g.byDeadline.MoveBefore(k.byDeadline, place)
}

// unlist removes a key from the lists of waiting keys. It is idempotent. An overload ends with the last key in byDeadline.
func (g *NewKeys) unlist(k *newKey) {
	if k.withoutDeadline != nil {
		g.withoutDeadline.Remove(k.withoutDeadline)
	}
	if k.byDeadline != nil {
		g.byDeadline.Remove(k.byDeadline)
		g.byRecency.Remove(k.byRecency)
	}
	k.withoutDeadline = nil
	k.byDeadline = nil
	k.byRecency = nil
	if g.byDeadline.Len() == 0 {
		g.overloaded = false
	}
}

func (g *NewKeys) recordLateRequest() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.beginOverload()
}

// beginOverload makes the newest key go first. Without a backlog, it does nothing.
func (g *NewKeys) beginOverload() { g.overloaded = g.byDeadline.Len() > 0 }

// MayQueue is closed when the request may create its claim.
func (p *Pass) MayQueue() <-chan struct{} { return p.mayQueue }

// Queued lets the next request for the same key create its claim. Call it once the claim exists.
func (p *Pass) Queued() {
	g := p.newKeys
	g.mu.Lock()
	defer g.mu.Unlock()
	g.limit.fastestWrite = protocol.Soonest(g.limit.fastestWrite, time.Since(p.key.began))
	p.dequeue()
	g.dispatch(p.key)
}

// Leave ends a request's wait for its key. created means that the key now exists. It is idempotent.
func (p *Pass) Leave(created bool) {
	g, k := p.newKeys, p.key
	g.mu.Lock()
	defer g.mu.Unlock()
	p.dequeue()
	if p.late != nil {
		p.late.Stop()
	}
	if !created {
		g.beginOverload()
	}
	if created || len(k.unqueued) == 0 {
		g.end(k, created)
	}
	g.dispatch(k)
}

// Reject records why the controller has not created the key. That takes a while to notice, but is no sign of a backlog.
func (p *Pass) Reject(rejection error) {
	g := p.newKeys
	g.mu.Lock()
	defer g.mu.Unlock()
	limit := g.limit
	g.end(p.key, false)
	g.limit = limit
	g.lastAnswer = time.Now()
	g.rejection = rejection
	g.dispatch(p.key)
}

func (p *Pass) dequeue() {
	p.key.unqueued = removeNearHead(p.key.unqueued, p)
}

// end moves a key to keyEnded, and frees its share of the limit. It is idempotent. Call dispatch afterwards.
func (g *NewKeys) end(k *newKey, created bool) {
	wasCreating := k.state == keyCreating
	k.state = keyEnded
	g.unlist(k)
	if !wasCreating {
		return
	}
	k.timer.Stop()
	g.creating--
	g.limit = g.limit.after(time.Since(k.began), created)
	if created {
		g.lastAnswer = time.Now()
		g.rejection = nil
	}
}

// dispatch lets the next request of a key that has changed create its claim, and begins further keys up to the limit.
func (g *NewKeys) dispatch(changed *newKey) {
	switch hasRequests := len(changed.unqueued) > 0; {
	case hasRequests && changed.state != keyWaiting:
		changed.unqueued[0].open()
	case !hasRequests && changed.state == keyEnded && g.keys[changed.name] == changed:
		delete(g.keys, changed.name)
	}
	for g.creating < int(g.limit.keys) && g.withoutDeadline.Len()+g.byDeadline.Len() > 0 {
		g.begin(g.next())
	}
}

// next returns the waiting key that goes first. There must be one.
func (g *NewKeys) next() *newKey {
	withDeadline := g.byDeadline.Front()
	if g.overloaded {
		withDeadline = g.byRecency.Front()
	}
	return cmp.Or(g.withoutDeadline.Front(), withDeadline).Value.(*newKey)
}

// begin moves a key from keyWaiting to keyCreating, and lets its first request create a claim.
func (g *NewKeys) begin(k *newKey) {
	k.state = keyCreating
	g.creating++
	g.unlist(k)
	k.began = time.Now()
	k.timer = time.AfterFunc(stuckCreation, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.end(k, false)
		g.dispatch(k)
	})
	k.unqueued[0].open()
}
