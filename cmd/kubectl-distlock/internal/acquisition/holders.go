package acquisition

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// stateTimeout limits the lookup of a lock's holder, which is only informational.
const stateTimeout = 5 * time.Second

// TokenText formats a hold's fencing token.
func TokenText(h v1alpha1.Hold) string { return strconv.FormatInt(h.FencingToken, 10) }

// Holder describes a lock's holders from its status alone, without reading their Jobs or claims.
func Holder(l *v1alpha1.DistLock) string    { return inspect.Holders(&diagnosis.Usage{Lock: l}) }
func lockState(l *v1alpha1.DistLock) string { return inspect.State(&diagnosis.Usage{Lock: l}) }

// blockerOf describes what blocks a lock's first hold. It returns "" if nothing does, or if the hold can't be read.
func blockerOf(ctx context.Context, c *cli.Cluster, l *v1alpha1.DistLock) string {
	if len(l.Status.Holders) == 0 {
		return ""
	}
	h, blocker, _ := c.QuietInspector().Blocker(ctx, l.Namespace, l.Status.Holders[0])
	if blocker.Reason == diagnosis.ForPause {
		return diagnosis.PauseText(h.Claim)
	}
	return blocker.Detail
}

// StateNow reads a lock and describes why it is unavailable.
func StateNow(ctx context.Context, c *cli.Cluster, name string) string {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	if protocol.IsMultiLock(name) {
		var states []string
		for _, one := range protocol.LockNames(name) {
			states = append(states, one+" is "+StateNow(ctx, c, one))
		}
		return "not free at the same time: " + strings.Join(states, "; ")
	}
	l, err := c.Lock(ctx, name)
	if err != nil {
		return fmt.Sprintf("not free; its holder cannot be read: %v", err)
	}
	if pauses, _ := PausesOf(ctx, c, name); len(pauses) > 0 {
		return printable.Line(diagnosis.PauseText(pauses[0]))
	}
	return printable.Line(strings.TrimSuffix(lockState(l)+"; "+blockerOf(ctx, c, l), "; "))
}

// Revoked describes when a hold was revoked, or returns "no".
func Revoked(h v1alpha1.Hold) string {
	if h.RevokeTime == nil {
		return "no"
	}
	return inspect.Relative(h.RevokeTime.Time)
}

// Owners lists the owners of a lock's holds.
func Owners(l *v1alpha1.DistLock) string {
	all := make([]string, 0, len(l.Status.Holders))
	for _, h := range l.Status.Holders {
		all = append(all, h.Owner)
	}
	return cli.OrNone(strings.Join(all, ","))
}

// HolderNames returns for each holder the shortest name that matches only that holder.
func HolderNames(u *diagnosis.Usage) []string {
	holds := u.Lock.Status.Holders
	names := make([]string, len(holds))
	for i, h := range holds {
		for _, names[i] = range []string{u.Name(h.Owner, h.Ref), qualifiedName(u, h), h.Owner} {
			if !slices.ContainsFunc(holds, func(other v1alpha1.Hold) bool { return other.Owner != h.Owner && MatchesHolder(u, names[i], other) }) {
				break
			}
		}
	}
	return names
}

// qualifiedName returns KIND/NAMESPACE/NAME, or the owner of a hold without an object.
func qualifiedName(u *diagnosis.Usage, h v1alpha1.Hold) string {
	if h.Ref == nil {
		return h.Owner
	}
	return h.Ref.Kind + "/" + protocol.NamespaceOf(h.Ref, u.Key.Namespace) + "/" + h.Ref.Name
}

// PausesOf returns the claims that pause a lock.
func PausesOf(ctx context.Context, c *cli.Cluster, lock string) ([]*v1alpha1.LockClaim, error) {
	all, err := Pauses(ctx, c)
	return all[lock], err
}

// Pauses returns the pauses in the current namespace, by lock name.
func Pauses(ctx context.Context, c *cli.Cluster) (map[string][]*v1alpha1.LockClaim, error) {
	isPause := func(o metav1.Object) bool { return lockclaim.IsPause(o.(*v1alpha1.LockClaim)) }
	claims, err := inspect.List[*v1alpha1.LockClaim](ctx, c, &v1alpha1.LockClaimList{}, isPause, c.NamespaceOption(false))
	byLock := map[string][]*v1alpha1.LockClaim{}
	for _, claim := range claims {
		byLock[claim.Spec.LockName] = append(byLock[claim.Spec.LockName], claim)
	}
	return byLock, err
}

// WithPauseReason adds the reason to a status if a pause holds the lock.
func WithPauseReason(ctx context.Context, c *cli.Cluster, s WaitStatus, name string) WaitStatus {
	if !s.paused {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the waiter can't accept a grant meanwhile
	defer cancel()
	if pauses, _ := PausesOf(ctx, c, name); len(pauses) > 0 {
		s.Note = diagnosis.PauseText(pauses[0])
	}
	return s
}

// MatchesHolder reports whether an argument names a holder. It accepts the person, the owner, the name that describe
// prints, and KIND/NAME.
func MatchesHolder(u *diagnosis.Usage, given string, h v1alpha1.Hold) bool {
	if given != "" && given == attribution.Person(u.Attribution(h.Owner, h.Ref)) {
		return true
	}
	resource, name, _ := strings.Cut(given, "/")
	kind, _, _ := strings.Cut(resource, ".")
	if given == h.Owner || strings.EqualFold(given, u.Name(h.Owner, h.Ref)) {
		return true
	}
	if h.Ref == nil {
		return false
	}
	return given == h.Ref.Name || attribution.MatchesName(strings.ToLower(kind+"/"+name), strings.ToLower(qualifiedName(u, h)))
}
