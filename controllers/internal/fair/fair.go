// Package fair provides queues in which namespaces take turns, so that one namespace's backlog does not
// delay the others.
package fair

import (
	"container/list"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
)

// Priorities is the number of values of Class.Priority.
const Priorities = 3

// Class places an item in a Queue.
type Class struct {
	// Namespace is the namespace that the item counts against.
	Namespace string
	// Priority orders the items of one namespace, from Priorities-1 down to zero.
	Priority int
}

// ByNamespace is the Classify function for object keys.
func ByNamespace(key types.NamespacedName) Class { return Class{Namespace: key.Namespace} }

// Queue serves namespaces round-robin, and the items of a namespace by priority and then in FIFO order. It
// implements workqueue.Queue, and is safe for concurrent use.
type Queue[T comparable] struct {
	// Classify is called for each item that is added.
	Classify func(T) Class
	// MaxActive limits the items of one namespace between Pop and Done. With zero there is no limit, and Done
	// is not needed.
	MaxActive int

	mu         sync.Mutex
	namespaces map[string]*namespace
	turns      list.List // the namespaces that can be served, in order
	queued     map[T]position
	active     map[T]*namespace
}

var _ workqueue.Queue[string] = &Queue[string]{}

type namespace struct {
	name           string
	items          [Priorities]list.List
	queued, active int
	turn           *list.Element // nil unless it can be served
}

type position struct {
	*namespace
	*list.Element
	priority int
}

// Push adds an item. An item that is already queued keeps its position, unless its priority has risen.
func (q *Queue[T]) Push(item T) {
	class := q.Classify(item)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.queued == nil {
		q.namespaces = map[string]*namespace{}
		q.queued = map[T]position{}
		q.active = map[T]*namespace{}
	}
	if p, found := q.queued[item]; found {
		if class.Priority > p.priority {
			p.items[p.priority].Remove(p.Element)
			q.queued[item] = position{p.namespace, p.items[class.Priority].PushBack(item), class.Priority}
		}
		return
	}
	ns := q.namespaces[class.Namespace]
	if ns == nil {
		ns = &namespace{name: class.Namespace}
		q.namespaces[ns.name] = ns
	}
	q.queued[item] = position{ns, ns.items[class.Priority].PushBack(item), class.Priority}
	ns.queued++
	q.schedule(ns)
}

// Touch updates the priority of a queued item.
func (q *Queue[T]) Touch(item T) { q.Push(item) }

// Len returns the number of queued items, or zero while MaxActive blocks all of them.
func (q *Queue[T]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.turns.Len() == 0 {
		return 0
	}
	return len(q.queued)
}

// Backlog returns the number of a namespace's queued items.
func (q *Queue[T]) Backlog(namespace string) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	if ns := q.namespaces[namespace]; ns != nil {
		return ns.queued
	}
	return 0
}

// Pop removes the next item. Len must be positive.
func (q *Queue[T]) Pop() T {
	q.mu.Lock()
	defer q.mu.Unlock()
	ns := q.turns.Remove(q.turns.Front()).(*namespace)
	priority := Priorities - 1
	for ns.items[priority].Len() == 0 {
		priority--
	}
	item := ns.items[priority].Remove(ns.items[priority].Front()).(T)
	delete(q.queued, item)
	ns.turn = nil
	ns.queued--
	if q.MaxActive > 0 {
		q.active[item] = ns
		ns.active++
	}
	q.schedule(ns)
	return item
}

// Done records that an item from Pop has been processed.
func (q *Queue[T]) Done(item T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if ns := q.active[item]; ns != nil {
		delete(q.active, item)
		ns.active--
		q.schedule(ns)
	}
}

// schedule appends a namespace to the rotation if it can be served, and forgets an idle one.
func (q *Queue[T]) schedule(ns *namespace) {
	switch {
	case ns.queued == 0 && ns.active == 0:
		delete(q.namespaces, ns.name)
	case ns.turn == nil && ns.queued > 0 && (q.MaxActive == 0 || ns.active < q.MaxActive):
		ns.turn = q.turns.PushBack(ns)
	}
}

// WorkQueue returns an unnamed work queue that is ordered by q.
func (q *Queue[T]) WorkQueue() *workqueue.Typed[T] {
	return workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[T]{Queue: q})
}
