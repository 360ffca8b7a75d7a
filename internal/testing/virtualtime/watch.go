package virtualtime

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	apiwatch "k8s.io/apimachinery/pkg/watch"
)

// maxPending is the number of events that a watch buffers for a client that is not reading.
const maxPending = 4096

// watch is the response body of a watch request. A real watch delivers events after an
// unknown delay, during which virtual time would run ahead. This one lists the objects
// after each write and delivers the difference.
type watch struct {
	list    *http.Request // its context ends with the watch
	stop    context.CancelFunc
	known   map[types.UID]*unstructured.Unstructured
	pending chan []byte
	current bytes.Reader
}

func (b *bubble) startWatch(req *http.Request) (*http.Response, error) {
	ctx, stop := context.WithCancel(req.Context())
	w := &watch{list: req.Clone(ctx), stop: stop, pending: make(chan []byte, maxPending)}
	query := req.URL.Query()
	w.list.URL.RawQuery = url.Values{"fieldSelector": query["fieldSelector"], "labelSelector": query["labelSelector"]}.Encode()
	w.list.Header.Set("Accept", "application/json")
	var err error
	if from := query.Get("resourceVersion"); from != "" && from != "0" {
		past := w.list.Clone(ctx)
		past.URL.RawQuery += "&resourceVersionMatch=Exact&resourceVersion=" + from
		err = w.update(b.send(past))
		w.pending = make(chan []byte, maxPending) // the client has seen these objects
	}
	if err := errors.Join(err, w.update(b.send(w.list))); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	b.watches = append(b.watches, w)
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Body: w, Request: req}, nil
}

func (b *bubble) updateWatches() (err error) {
	b.watches = slices.DeleteFunc(b.watches, func(w *watch) bool { return w.list.Context().Err() != nil })
	for _, w := range b.watches {
		err = errors.Join(err, w.update(b.send(w.list)))
	}
	return err
}

// update queues an event for each difference between a list and the previous one.
func (w *watch) update(listed reply) (err error) {
	var list unstructured.UnstructuredList
	if listed.err != nil {
		return listed.err
	}
	if listed.code != http.StatusOK || list.UnmarshalJSON(listed.body) != nil {
		return fmt.Errorf("listing %s: status %d: %s", w.list.URL, listed.code, listed.body)
	}
	before := w.known
	w.known = map[types.UID]*unstructured.Unstructured{}
	for _, o := range list.Items {
		w.known[o.GetUID()] = &o
		if old := before[o.GetUID()]; old == nil {
			err = errors.Join(err, w.queue(apiwatch.Added, &o))
		} else if old.GetResourceVersion() != o.GetResourceVersion() {
			err = errors.Join(err, w.queue(apiwatch.Modified, &o))
		}
		delete(before, o.GetUID())
	}
	for _, uid := range slices.Sorted(maps.Keys(before)) {
		before[uid].SetResourceVersion(list.GetResourceVersion())
		err = errors.Join(err, w.queue(apiwatch.Deleted, before[uid]))
	}
	return err
}

func (w *watch) queue(event apiwatch.EventType, o *unstructured.Unstructured) error {
	object, err := o.MarshalJSON()
	if err != nil {
		return err
	}
	select {
	case w.pending <- fmt.Appendf(nil, `{"type":%q,"object":%s}`, event, object):
		return nil
	default:
		return fmt.Errorf("the watch on %s has %d unread events", w.list.URL, maxPending)
	}
}

// Read implements io.Reader.
func (w *watch) Read(into []byte) (int, error) {
	if w.current.Len() == 0 {
		select {
		case event := <-w.pending:
			w.current.Reset(event)
		case <-w.list.Context().Done():
			return 0, io.EOF
		}
	}
	return w.current.Read(into)
}

// Close implements io.Closer.
func (w *watch) Close() error {
	w.stop()
	return nil
}
