package transport

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"time"

	"github.com/go-logr/logr"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/retry"
)

// This file has the client's requests for locks and claims, and classifies their failures. A failed write is either
// "refused", which means that it is certain never to be stored, or its outcome is unknown. Callers must find out the outcome
// of the second kind, because it can have created or removed a hold (rule: lost replies). So nothing here repeats a write
// that might have been stored.

const (
	locks  = "distlocks"
	claims = "lockclaims"
)

var errNotSent = errors.New("the request was not sent")

// NotSent reports whether a failed request is certain not to have reached the API server.
func NotSent(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	dialFailed := ok && op.Op == "dial"
	return dialFailed || errors.Is(err, errNotSent)
}

// Refused reports whether a failed write is certain never to be stored.
func Refused(err error) bool {
	return retry.Rejected(err) || apierrors.IsConflict(err) || apierrors.IsTooManyRequests(err) || NotSent(err)
}

// request disables client-go's retries, which would turn a stored write into a conflict and make
// throttling look like an outage.
func (c *Conn) request(verb, resource string) *rest.Request {
	return c.rest.Verb(verb).MaxRetries(0).Namespace(c.endpoint.namespace).Resource(resource)
}

// send decodes the response into result, unless that is nil. It retries only throttled requests, and
// only on a connection with a queue.
func (c *Conn) send(ctx context.Context, timeout time.Duration, request *rest.Request, result runtime.Object) error {
	for began := time.Now(); ; {
		err := c.sendOnce(ctx, timeout, request, result)
		if c.Queue == nil || !apierrors.IsTooManyRequests(err) || retry.After(err) == 0 {
			return err
		}
		retry.Sleep(ctx, min(retry.After(err), timeout-time.Since(began)))
		if ctx.Err() != nil || time.Since(began) >= timeout {
			return err
		}
	}
}

// sendOnce applies the timeout to the response, not to time in the queue. After a timeout, the
// connection is presumed dead.
func (c *Conn) sendOnce(ctx context.Context, timeout time.Duration, request *rest.Request, result runtime.Object) error {
	trace, done, err := c.enter(ctx, timeout)
	if err != nil {
		return fmt.Errorf("%w: %w", errNotSent, cmp.Or(ctx.Err(), c.endpoint.whyLate(nil)))
	}
	bounded, cancel := context.WithTimeout(logr.NewContext(ctx, logr.Discard()), timeout) // client-go logs errors that it also returns
	defer cancel()
	response := request.Do(httptrace.WithClientTrace(bounded, trace))
	if err = response.Error(); err == nil && result != nil {
		err = response.Into(result)
	}
	if err != nil && ctx.Err() == nil && bounded.Err() != nil {
		c.onTimeout(c)
		err = cmp.Or(c.endpoint.blockedByPlugin(), err)
	}
	err = c.translate(ctx, err)
	done(err)
	return err
}

// translate returns the error that the rest of the client acts on.
func (c *Conn) translate(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil { // net/http returns the context's cause, which can be any error of the caller
		return ctx.Err()
	}
	starting := c.restart.observe(err)
	switch {
	case err == nil:
		return nil
	case notfound.IsPath(err):
		return errors.New("the server does not serve DistLocks: either the CRDs are not installed, or it is not the API server")
	case apierrors.IsUnauthorized(err): // credentials expire and are refreshed, and authenticators fail
		return lockerr.Unavailable(err)
	case deniedByRBAC(err) && starting:
		return lockerr.Unavailable(err)
	case deniedByRBAC(err):
		return fmt.Errorf("%w; bind the ClusterRole distlock-holder-role to that user in the lock's namespace", err)
	}
	return err
}

// deniedByRBAC recognizes RBAC's wording, which differs from that of a policy or a quota.
func deniedByRBAC(err error) bool {
	return apierrors.IsForbidden(err) && strings.Contains(err.Error(), " cannot ")
}

// GetLock reads a lock.
func (c *Conn) GetLock(ctx context.Context, name string, timeout time.Duration) (*v1alpha1.DistLock, error) {
	lock := &v1alpha1.DistLock{}
	return lock, c.send(ctx, timeout, c.request(http.MethodGet, locks).Name(name), lock)
}

func (c *Conn) listRequest(o metav1.ListOptions) *rest.Request {
	return c.request(http.MethodGet, locks).SpecificallyVersionedParams(&o, metav1.ParameterCodec, metav1.SchemeGroupVersion)
}

// ListLocks lists the locks that o selects.
func (c *Conn) ListLocks(ctx context.Context, o metav1.ListOptions, timeout time.Duration) (*v1alpha1.DistLockList, error) {
	found := &v1alpha1.DistLockList{}
	return found, c.send(ctx, timeout, c.listRequest(o), found)
}

// WatchLocks watches the locks that o selects until ctx ends.
func (c *Conn) WatchLocks(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	trace, done, err := c.enter(ctx, retry.RequestTimeout)
	if err != nil {
		return nil, err
	}
	o.Watch = true
	ctx, cancel := context.WithCancel(ctx)
	timeout := time.AfterFunc(retry.RequestTimeout, cancel)
	w, err := c.listRequest(o).Watch(httptrace.WithClientTrace(ctx, trace))
	err = c.translate(ctx, err)
	done(err)
	if !timeout.Stop() {
		if err == nil {
			w.Stop()
		}
		c.onTimeout(c)
		err = c.endpoint.whyLate(nil)
	}
	if err != nil {
		cancel()
		return nil, err
	}
	return cancelOnStop{w, cancel}, nil
}

type cancelOnStop struct {
	watch.Interface
	cancel context.CancelFunc
}

// Stop implements watch.Interface.
func (w cancelOnStop) Stop() {
	w.Interface.Stop()
	w.cancel()
}

// UpdateStatus replaces a lock's status and returns the stored lock. It fails with a conflict if the
// lock has changed since it was read (rule: one way to write).
func (c *Conn) UpdateStatus(ctx context.Context, read *v1alpha1.DistLock, status v1alpha1.DistLockStatus, timeout time.Duration) (*v1alpha1.DistLock, error) {
	body, err := encodeUpdate(read, status)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotSent, err)
	}
	stored := &v1alpha1.DistLock{}
	request := c.request(http.MethodPut, locks).Name(read.Name).SubResource("status").SetHeader("Content-Type", runtime.ContentTypeJSON)
	return stored, c.send(ctx, timeout, request.Body(body), stored)
}

// CreateClaim creates a claim and returns it as stored.
func (c *Conn) CreateClaim(ctx context.Context, claim *v1alpha1.LockClaim) (*v1alpha1.LockClaim, error) {
	stored := &v1alpha1.LockClaim{}
	return stored, c.send(ctx, retry.RequestTimeout, c.request(http.MethodPost, claims).Body(claim), stored)
}

// GetClaim reads a claim.
func (c *Conn) GetClaim(ctx context.Context, name string) (*v1alpha1.LockClaim, error) {
	claim := &v1alpha1.LockClaim{}
	return claim, c.send(ctx, retry.RequestTimeout, c.request(http.MethodGet, claims).Name(name), claim)
}

// AnnotateClaim sets annotations of a claim, and returns the claim as stored.
func (c *Conn) AnnotateClaim(ctx context.Context, name string, annotations map[string]string, timeout time.Duration) (*v1alpha1.LockClaim, error) {
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": annotations}})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotSent, err)
	}
	stored := &v1alpha1.LockClaim{}
	request := c.request(http.MethodPatch, claims).Name(name).SetHeader("Content-Type", string(types.MergePatchType))
	return stored, c.send(ctx, timeout, request.Body(patch), stored)
}

// DeleteClaim deletes the claim with this UID if it still exists.
func (c *Conn) DeleteClaim(ctx context.Context, name string, uid types.UID) error {
	o := &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}}
	err := c.send(ctx, retry.RequestTimeout, c.request(http.MethodDelete, claims).Name(name).Body(o), nil)
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

// DeleteClaimOf deletes the claim behind an expiring hold, which may be nil, so that the claim does
// not rejoin the queue. If that fails, the controller deletes it.
func (c *Conn) DeleteClaimOf(ctx context.Context, expired *v1alpha1.Hold) {
	if expired != nil && expired.Ref != nil && expired.Ref.Kind == "LockClaim" {
		_ = c.DeleteClaim(ctx, expired.Ref.Name, expired.Ref.UID)
	}
}
