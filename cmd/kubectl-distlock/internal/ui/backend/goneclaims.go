package backend

import (
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// goneClaims is the counterpart of inspect.Client.AddGoneClaims for watches. Those of locks and claims are not in step, so a
// claim counts as gone only once both have confirmed that it was missing for diagnosis.ReleaseTime. confirmed is the
// earlier of their confirmations before the snapshot was taken.
func (b *Backend) goneClaims(s *diagnosis.Snapshot, confirmed time.Time) sets.Set[types.UID] {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.missingSince
	b.missingSince = map[types.UID]time.Time{}
	gone := sets.New[types.UID]()
	for _, claims := range s.MissingClaims() {
		for claim := range claims {
			since, known := before[claim]
			if !known {
				since = time.Now()
			}
			b.missingSince[claim] = since
			if confirmed.Sub(since) >= diagnosis.ReleaseTime {
				gone.Insert(claim)
			}
		}
	}
	return gone
}
