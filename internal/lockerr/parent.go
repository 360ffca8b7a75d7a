package lockerr

import "github.com/distlock-dev/distlock/internal/protocol"

// Parent returns the error for a request that names the parent of per-key locks. It matches ErrInvalid and protocol.ErrParent.
func Parent(name string) error {
	return &usageError{
		"DistLock %s: %v: select one with %s, or remove spec.perKey if the lock needs no keys",
		[]any{protocol.PrintableName(name), protocol.ErrParent, Key},
		[]error{ErrInvalid, protocol.ErrParent},
	}
}
