package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/lock"
)

// request is a client's request for locks. Omitted fields are nil. It lasts as long as the wait and the
// hold, so a parsed request has its keys only as part of the names, and its reason and link as they are stored.
type request struct {
	names              []string
	wait, lease, ahead *int32 // seconds
	mode               *v1alpha1.Mode
	permits            *int32
	once, key, within  *string
	keys               []*string // an element is nil for null
	reason, link       *string
	reentrant          *bool
}

// fields maps the names in the JSON body to their destinations.
func (r *request) fields() map[string]any {
	return map[string]any{
		"waitSeconds": &r.wait, "leaseSeconds": &r.lease, "aheadSeconds": &r.ahead, "mode": &r.mode, "permits": &r.permits,
		"once": &r.once, "key": &r.key, "keys": &r.keys, "within": &r.within, "reentrant": &r.reentrant, "reason": &r.reason, "link": &r.link,
	}
}

// parseRequest parses comma-separated lock names and a body, which may be empty.
func parseRequest(names string, body []byte) (r request, err error) {
	r.names = grammar.SplitList(names)
	if sets.New(r.names...).Len() < len(r.names) { // as in annotations and the plugin
		return r, fmt.Errorf("lock names %.260q: a name appears twice: name each lock once", names)
	}
	if len(body) == 0 {
		return r, nil
	}
	if err := decodeFields(body, r.fields(), `{"waitSeconds": 60}`); err != nil {
		return r, err
	}
	if r.mode != nil {
		mode, err := grammar.ParseMode(string(*r.mode))
		if err != nil {
			return r, fmt.Errorf("mode: %.100q: must be Exclusive or Shared", *r.mode)
		}
		r.mode = &mode
	}
	r.names, err = r.namesWithKeys()
	if err != nil {
		return r, err
	}
	if r.noWait() && len(r.names) != 1 {
		return r, errors.New("waitSeconds: 0: a multi-lock acquisition must wait for the controller: allow a few seconds, such as 15")
	}
	return r.withoutLongValues(), nil
}

// namesWithKeys returns the locks that the fields key and keys select under the requested names, in the given order.
// A repeated key counts once.
func (r request) namesWithKeys() ([]string, error) {
	keys := r.keys
	switch {
	case r.key == nil && r.keys == nil:
		return r.names, nil
	case r.keys == nil:
		keys = []*string{r.key}
	case r.key != nil:
		return nil, fmt.Errorf("key: %.100q: cannot be combined with keys: add it to that list", *r.key)
	case len(r.keys) == 0:
		return nil, errors.New("keys: []: must not be empty: list at least one key")
	case len(r.names) != 1:
		return nil, fmt.Errorf("lock names %.260q: keys takes one parent: name only that lock", strings.Join(r.names, ","))
	}
	var names []string
	seen := sets.New[string]()
	for i, key := range keys {
		if key == nil {
			return nil, fmt.Errorf("keys[%d]: null: must be a string", i)
		}
		if seen.Has(*key) {
			continue
		}
		seen.Insert(*key)
		for _, parent := range r.names {
			names = append(names, lock.Key(parent, *key))
		}
	}
	return names, nil
}

// withoutLongValues drops the values that can be as long as the body.
func (r request) withoutLongValues() request {
	stored := attribution.Storable(v1alpha1.Attribution{Reason: ptr.Deref(r.reason, ""), Link: ptr.Deref(r.link, "")})
	r.key = nil
	r.keys = nil
	if r.reason != nil {
		r.reason = &stored.Reason
	}
	if r.link != nil {
		r.link = &stored.Link
	}
	return r
}

// decodeFields decodes a JSON object into the known destinations, and rejects other fields.
func decodeFields(body []byte, known map[string]any, example string) error {
	var given map[string]json.RawMessage
	if json.Unmarshal(body, &given) != nil || !utf8.Valid(body) { // the decoder would silently alter a key
		return fmt.Errorf("body: %.100q: must be a JSON object, such as %s, in UTF-8", body, example)
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		into, rule := known[name], "must be a string"
		switch into.(type) {
		case nil:
			rule = "unknown field: use one of " + strings.Join(slices.Sorted(maps.Keys(known)), ", ")
		case **int32:
			rule = fmt.Sprintf("must be a whole number, without quotes, and at most %d", math.MaxInt32)
		case **testKey:
			rule = "must be a string or an integer"
		case *[]*string:
			rule = `must be a list of strings, such as ["alice", "bob"]`
		case **bool:
			rule = "must be true or false, without quotes"
		}
		selectsKey := name == "key" || name == "keys"
		nullKey := selectsKey && string(given[name]) == "null" // that would lock the parent
		if into == nil || json.Unmarshal(given[name], into) != nil || nullKey {
			return fmt.Errorf("%.100s: %.100s: %s", name, given[name], rule)
		}
	}
	return nil
}

func (r request) noWait() bool { return r.wait != nil && *r.wait == 0 }

// options translates the request for package lock, which validates the values.
func (r request) options() (all []lock.Option) {
	seconds := func(n int32) time.Duration { return time.Duration(n) * time.Second }
	if r.wait != nil && *r.wait != 0 {
		all = append(all, lock.Wait(seconds(*r.wait)))
	}
	if r.lease != nil {
		all = append(all, lock.Lease(seconds(*r.lease)))
	}
	if r.ahead != nil {
		all = append(all, lock.Ahead(seconds(*r.ahead)))
	}
	if r.permits != nil {
		all = append(all, lock.Permits(int(*r.permits)))
	}
	if r.once != nil {
		all = append(all, lock.Once(*r.once))
	}
	if r.reason != nil {
		all = append(all, lock.Reason(*r.reason))
	}
	if r.link != nil {
		all = append(all, lock.Link(*r.link))
	}
	if ptr.Deref(r.reentrant, false) {
		all = append(all, lock.Reentrant())
	}
	switch ptr.Deref(r.mode, "") {
	case v1alpha1.Shared:
		all = append(all, lock.Shared())
	case v1alpha1.Exclusive:
		all = append(all, lock.Exclusive())
	}
	return all
}

func (r request) acquire(ctx context.Context, locks *lock.Client) (*lock.Hold, error) {
	if r.noWait() {
		return locks.TryAcquire(ctx, r.names[0], r.options()...)
	}
	return locks.AcquireAll(ctx, r.names, r.options()...)
}
