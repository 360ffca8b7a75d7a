package protocol

import "errors"

// Reasons why a request is ineligible.
var (
	// ErrNamespaceNotAllowed means that the request's namespace is not in spec.allowedNamespaces.
	ErrNamespaceNotAllowed = errors.New("the lock does not allow this namespace")
	// ErrNoRemember means that the request names run-once work, which the lock can't record.
	ErrNoRemember = errors.New("the lock has no spec.remember: set it to the number of run-once records to keep")
	// ErrNotHub means that a member requests a lock that lives in yet another cluster. Forwarding
	// the request could loop.
	ErrNotHub = errors.New("this cluster is not the lock's hub")
)

// CheckEligible returns why a request can never be granted under the lock's current spec, or nil. namespace is the
// lock's namespace. The error does not reveal spec.remember to a disallowed namespace.
func (s State) CheckEligible(r Request, namespace string) error {
	switch {
	case r.Invalid != nil || s.Missing:
		return r.Invalid
	case r.FromMember && s.Spec.Hub != nil:
		return ErrNotHub
	case !Allows(s.Spec, namespace, NamespaceOf(r.Ref, namespace)):
		return ErrNamespaceNotAllowed
	case r.Once != "" && s.Spec.Remember == 0 && s.Spec.Hub == nil:
		return ErrNoRemember
	}
	return nil
}
