package acquire

// A request for the creation of a per-key lock can be stored late, after another lock with the same name was used and
// deleted. The new key then lacks the token that its parent has saved meanwhile. So a client reads the parent before it
// issues the first token of a key (rule: fencing). That is rare, because the controller grants a key when it creates it.

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// checkedKey is an unused key whose parent was read after the key was observed.
type checkedKey struct {
	uid       types.UID
	inherited int64 // the token to which its first grant must raise it, or zero
}

// checkUnusedKey reads the parent of an unused key once, and sends no request for any other lock. It returns an error that
// matches ErrNoController if the request must leave the first grant to the controller.
func (t *target) checkUnusedKey(ctx context.Context, lock *v1alpha1.DistLock) error {
	if protocol.IsUnusedKey(lock) && lock.UID != t.unusedKey.uid {
		parentToken, err := t.readParentToken(ctx)
		if err != nil {
			return needsController(lock, "the client cannot check the token of its parent ("+err.Error()+")")
		}
		state, _ := protocol.StateOf(lock) // it has succeeded for the decision
		t.unusedKey = checkedKey{uid: lock.UID, inherited: state.InheritToken(parentToken).Status.FencingToken}
	}
	if !t.mayIssueToken(lock) {
		return needsController(lock, "a policy keeps the client from raising it to the token of its parent")
	}
	return nil
}

// readParentToken returns zero if the parent is gone.
func (t *target) readParentToken(ctx context.Context) (int64, error) {
	parent, err := t.request.backend.View(protocol.ParentOf(t.view.Name)).Read(ctx, t.now())
	if err != nil {
		return 0, notfound.IgnoreObject(err)
	}
	return parent.Lock.Status.FencingToken, nil
}

// mayIssueToken is false for an unused key that the request has not checked, or may not raise.
func (t *target) mayIssueToken(lock *v1alpha1.DistLock) bool {
	if !protocol.IsUnusedKey(lock) {
		return true
	}
	raiseIsDenied := t.restrictedByPolicy && t.unusedKey.inherited != 0
	return lock.UID == t.unusedKey.uid && !raiseIsDenied
}

func needsController(key *v1alpha1.DistLock, why string) error {
	return fmt.Errorf("only the controller can grant the unused DistLock %s, because %s: %w", protocol.PrintableName(key.Name), why, lockerr.ErrNoController)
}
