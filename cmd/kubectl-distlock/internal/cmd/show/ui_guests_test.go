package show

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui/backend"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// deniedLists counts the lists that a viewer is denied.
type deniedLists struct {
	*storedCluster
	count atomic.Int64
}

func (c *deniedLists) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	err := c.storedCluster.List(ctx, list, opts...)
	if err != nil {
		c.count.Add(1)
	}
	return err
}

// The page rarely repeats its requests for guests that the viewer may not read, because each denial is audited.
func TestUI_RarelyRetriesHiddenGuests(t *testing.T) {
	const guests = 50
	kinds := []string{"Job", "CronJob", "LockClaim"}
	virtualtime.Run(t, func(t *testing.T) {
		s := emptyState(0)
		l := s.newLock("ledger")
		for i := range guests {
			guest := fmt.Sprint(guestNamespace, i)
			l.Spec.AllowedNamespaces = append(l.Spec.AllowedNamespaces, guest)
			for _, kind := range kinds {
				s.denied = append(s.denied, permission{kind: kind, namespace: guest})
			}
		}
		c := &deniedLists{storedCluster: s.storedCluster}
		backend.New(t.Context(), c, nil, "", hostNamespace)
		retry.Sleep(t.Context(), 10*time.Second)
		before := c.count.Load()
		retry.Sleep(t.Context(), time.Minute)
		perGuestAndKind := (c.count.Load() - before) / int64(guests*len(kinds))
		if perGuestAndKind < 1 || perGuestAndKind > 2 {
			t.Errorf("in a minute, each list was denied %d times, want once or twice", perGuestAndKind)
		}
	})
}
