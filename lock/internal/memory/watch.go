package memory

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// watcher is the body of a watch response.
type watcher struct {
	cluster  *Cluster
	selector fields.Selector
	done     <-chan struct{}
	stop     context.CancelFunc
	wake     chan struct{}
	pending  bytes.Buffer // guarded by cluster.mu
}

// watch starts with the locks that have changed since a version. The cluster keeps no history, so it
// skips intermediate versions, and reports each changed lock that does not match as deleted.
func (c *Cluster) watch(ctx context.Context, selector fields.Selector, candidates map[string]*entry, from int64) *watcher {
	ctx, stop := context.WithCancel(ctx)
	w := &watcher{cluster: c, selector: selector, done: ctx.Done(), stop: stop, wake: make(chan struct{}, 1)}
	byVersion := func(a, b string) int { return cmp.Compare(c.state(a).Version, c.state(b).Version) }
	for _, name := range slices.SortedFunc(maps.Keys(candidates), byVersion) {
		switch l := candidates[name].lock; {
		case c.state(name).Version <= from:
		case matches(selector, l):
			w.send(watch.Added, l)
		case from > 0:
			w.send(watch.Deleted, l)
		}
	}
	if c.watchers[w.topic()] == nil {
		c.watchers[w.topic()] = sets.New[*watcher]()
	}
	c.watchers[w.topic()].Insert(w)
	return w
}

// topic is the lock and the last client that a watch selects. An empty field selects all.
type topic struct{ lock, client string }

func (w *watcher) topic() (t topic) {
	t.lock, _ = w.selector.RequiresExactMatch(metav1.ObjectNameField)
	t.client, _ = w.selector.RequiresExactMatch(lastClientField)
	return t
}

// notifyWatchers reports a change to the watchers that can select either version. before may be nil.
func (c *Cluster) notifyWatchers(before, after *v1alpha1.DistLock) {
	for client := range sets.New("", cmp.Or(before, after).Status.LastClient, after.Status.LastClient) {
		for _, lock := range []string{"", after.Name} {
			for w := range c.watchers[topic{lock, client}] {
				w.notify(before, after)
			}
		}
	}
}

// notifyDeletion reports the last version of a deleted lock to the watchers that select it.
func (c *Cluster) notifyDeletion(last *v1alpha1.DistLock) {
	for _, watchers := range c.watchers {
		for w := range watchers {
			if matches(w.selector, last) {
				w.send(watch.Deleted, last)
			}
		}
	}
}

// notify reports a change. As in Kubernetes, a lock that stops matching is deleted, with its old content.
func (w *watcher) notify(before, after *v1alpha1.DistLock) {
	switch matched := matches(w.selector, before); {
	case matches(w.selector, after) && matched:
		w.send(watch.Modified, after)
	case matches(w.selector, after):
		w.send(watch.Added, after)
	case matched:
		last := *before
		last.ResourceVersion = after.ResourceVersion
		w.send(watch.Deleted, &last)
	}
}

func (w *watcher) send(kind watch.EventType, l *v1alpha1.DistLock) {
	if err := json.NewEncoder(&w.pending).Encode(map[string]any{"type": kind, "object": l}); err != nil {
		w.stop()
	}
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// Read implements io.Reader.
func (w *watcher) Read(p []byte) (n int, _ error) {
	for {
		w.cluster.transact(func() { n, _ = w.pending.Read(p) })
		select {
		case <-w.done:
			return 0, io.EOF
		default:
			if n > 0 || len(p) == 0 {
				return n, nil
			}
		}
		select {
		case <-w.wake:
		case <-w.done:
		}
	}
}

// Close implements io.Closer.
func (w *watcher) Close() error {
	w.stop()
	w.cluster.transact(func() { w.cluster.watchers[w.topic()].Delete(w) })
	return nil
}
