package diagnosis

// A hold without a lease ends when the controller sees that its claim was deleted. Every release therefore leaves a hold
// without a claim for a moment, and no object records since when. So a reader must see that state last before it blames
// the controller. It then adds the claim to Snapshot.GoneClaims.

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// ReleaseTime is how long a hold must outlast its claim before that is reported.
const ReleaseTime = 5 * time.Second

// ClaimGoneText describes a hold that has outlasted its claim by ReleaseTime.
const ClaimGoneText = "its claim is gone, and the controller has not responded"

// IsBoundToClaim reports whether a hold ends with its LockClaim.
func IsBoundToClaim(h v1alpha1.Hold) bool {
	return protocol.DecodeRef(h.Ref).Kind == protocol.KindClaim && h.LeaseDurationSeconds == nil
}

// MissingClaims returns, by lock, the claims of holders that a snapshot lacks although it has all claims of their namespace.
// It leaves out hub locks, where a hold also waits for the hub to record its work.
func (s *Snapshot) MissingClaims() map[types.NamespacedName]sets.Set[types.UID] {
	existing := sets.New[types.UID]()
	for _, c := range s.Claims {
		existing.Insert(c.UID)
	}
	missing := map[types.NamespacedName]sets.Set[types.UID]{}
	for _, l := range s.Locks {
		key := types.NamespacedName{Namespace: l.Namespace, Name: l.Name}
		for _, h := range l.Status.Holders {
			if l.Spec.Hub != nil || !IsBoundToClaim(h) || existing.Has(h.Ref.UID) {
				continue
			}
			if s.HasClaimsOf.HasAny(metav1.NamespaceAll, protocol.NamespaceOf(h.Ref, l.Namespace)) {
				missing[key] = missing[key].Union(sets.New(h.Ref.UID))
			}
		}
	}
	return missing
}

// IsClaimGone reports whether a hold has outlasted its claim by ReleaseTime.
func (u *Usage) IsClaimGone(h v1alpha1.Hold) bool {
	return IsBoundToClaim(h) && u.goneClaims.Has(h.Ref.UID)
}
