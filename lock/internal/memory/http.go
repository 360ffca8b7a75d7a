package memory

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const lastClientField = "status.lastClient"

// RoundTrip implements http.RoundTripper for the requests that the Go client sends.
func (c *Cluster) RoundTrip(req *http.Request) (*http.Response, error) {
	var body []byte
	err := req.Context().Err()
	if req.Body != nil && err == nil {
		body, err = io.ReadAll(req.Body)
	}
	if err != nil {
		return nil, err
	}
	var delay time.Duration
	c.transact(func() { delay = c.delayOf(req, body) })
	if delay > 0 {
		<-time.After(delay) // a write that has arrived is stored even if its caller leaves
	}
	var result any
	c.transact(func() { result, err = c.serve(req, body) })
	response := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Request: req}
	if err != nil {
		status := statusOf(err)
		response.StatusCode = int(status.Code)
		result = status
	}
	if w, ok := result.(*watcher); ok {
		response.Body = w
		return response, nil
	}
	if body, err = json.Marshal(result); err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}

func statusOf(err error) metav1.Status {
	status := metav1.Status{Status: metav1.StatusFailure, Code: http.StatusUnprocessableEntity, Reason: metav1.StatusReasonInvalid, Message: err.Error()}
	if known, ok := errors.AsType[*apierrors.StatusError](err); ok {
		status = known.ErrStatus
	}
	status.APIVersion = "v1"
	status.Kind = "Status"
	return status
}

func (c *Cluster) serve(req *http.Request, body []byte) (any, error) {
	_, route, _ := strings.Cut(req.URL.Path, "/namespaces/")
	_, route, _ = strings.Cut(route, "/") // every namespace is Namespace
	resource, name, _ := strings.Cut(route, "/")
	switch req.Method + " " + resource {
	case "GET distlocks":
		if name == "" {
			return c.listOrWatch(req)
		}
		return c.getLock(name)
	case "PUT distlocks":
		return decoded(body, c.updateStatus)
	case "GET lockclaims":
		return c.getClaim(name)
	case "POST lockclaims":
		return decoded(body, c.createClaim)
	case "PATCH lockclaims":
		return decoded(body, func(patch *v1alpha1.LockClaim) (*v1alpha1.LockClaim, error) {
			return c.annotateClaim(name, patch.Annotations)
		})
	case "DELETE lockclaims":
		return c.deleteClaim(name)
	}
	return nil, apierrors.NewBadRequest(fmt.Sprintf("locktest serves only the lock client, not %s %s", req.Method, req.URL.Path))
}

func decoded[T any](body []byte, write func(*T) (*T, error)) (*T, error) {
	object := new(T)
	if err := json.Unmarshal(body, object); err != nil {
		return nil, err
	}
	return write(object)
}

func (c *Cluster) listOrWatch(req *http.Request) (any, error) {
	query := req.URL.Query()
	selector, err := fields.ParseSelector(query.Get("fieldSelector"))
	if err != nil {
		return nil, err
	}
	candidates := c.locks
	if name, ok := selector.RequiresExactMatch(metav1.ObjectNameField); ok {
		candidates = map[string]*entry{name: cmp.Or(c.locks[name], &entry{})}
	}
	if query.Has("watch") {
		from, _ := protocol.ParseVersion(query.Get("resourceVersion"))
		return c.watch(req.Context(), selector, candidates, from), nil
	}
	found := &v1alpha1.DistLockList{ListMeta: metav1.ListMeta{ResourceVersion: strconv.FormatInt(c.version, 10)}}
	for _, e := range candidates {
		if matches(selector, e.lock) {
			found.Items = append(found.Items, *e.lock)
		}
	}
	return found, nil
}

func matches(selector fields.Selector, l *v1alpha1.DistLock) bool {
	return l != nil && selector.Matches(fields.Set{metav1.ObjectNameField: l.Name, lastClientField: l.Status.LastClient})
}
