// Package notfound tells the two kinds of status 404 apart. The API server sends one for an object that does not exist.
// A proxy, or an API server that does not serve the resource, sends one for an unknown path, which says nothing about any
// object. apierrors.IsNotFound matches both, and client-go puts the requested name into both.
package notfound

import (
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// IsPath reports whether err is a 404 about the request's path, rather than about an object. Such a response is plain
// text before Kubernetes 1.38, and from then on a Status that names no object.
func IsPath(err error) bool {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok || !apierrors.IsNotFound(err) {
		return false
	}
	details := status.ErrStatus.Details
	return details == nil || details.Name == "" || apierrors.IsUnexpectedServerError(err)
}

// IsObject reports whether err says that an object does not exist.
func IsObject(err error) bool { return apierrors.IsNotFound(err) && !IsPath(err) }

// IgnoreObject returns nil if err says that an object does not exist, and otherwise err.
func IgnoreObject(err error) error {
	if IsObject(err) {
		return nil
	}
	return err
}
