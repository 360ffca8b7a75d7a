package backend

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// readOnlyCluster is an emptyCluster that denies each access review.
type readOnlyCluster struct{ emptyCluster }

func (readOnlyCluster) Create(context.Context, client.Object, ...client.CreateOption) error {
	return nil
}

// withHotfix returns a Backend whose lock ledger has the waiter job-0, and the later waiter hotfix, which names a pause. holders
// and queued are IDs of pauses, except that the claim deploy is no pause.
func withHotfix(t *testing.T, named string, holders, queued []string) *Backend {
	t.Helper()
	b := withWaitingJobs(t, 1)
	b.client = readOnlyCluster{}
	hotfix := gated("billing", "hotfix")
	hotfix.UID = "hotfix"
	hotfix.CreationTimestamp = metav1.NewTime(time.Now().Add(-time.Minute))
	hotfix.Annotations[v1alpha1.DuringPauseAnnotation] = named
	hotfix.Spec.Suspend = new(true)
	b.jobs.add(hotfix)
	key := types.NamespacedName{Namespace: "billing", Name: "ledger"}
	since := time.Now().Add(-time.Hour)
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name, CreationTimestamp: metav1.NewTime(since)}}
	for _, id := range slices.Concat(holders, queued) {
		claim := protocol.PauseClaim(key, id, "reason of "+id)
		if id == "deploy" {
			claim.Name = id
			claim.Annotations = nil
		}
		claim.UID = types.UID(id)
		claim.CreationTimestamp = metav1.NewTime(since)
		b.claims.add(claim)
		w := protocol.ClaimRequest(l.Spec, claim).Waiter
		if slices.Contains(queued, id) {
			l.Status.Queue = append(l.Status.Queue, w)
		} else {
			l.Status.Holders = append(l.Status.Holders, v1alpha1.Hold{Owner: w.Owner, Ref: w.Ref, Mode: w.Mode, FencingToken: 1, AcquireTime: metav1.NewMicroTime(since)})
		}
	}
	b.locks.store(l)
	return b
}

// The row, the pane and the queue give a Job that names a pause its true position, and say which pause or holder it waits for.
func TestDuringPause_RowAndPane(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		named           string
		holders, queued []string
		position        int
		cause, note     string
	}{
		"its pause is waiting": {
			named: "freeze", holders: []string{"deploy"}, queued: []string{"freeze"}, position: 1,
			cause: "is held by LockClaim/deploy; the Job can start once the pause freeze holds the lock", note: "the Job can start once the pause freeze holds the lock",
		},
		"its pause is holding": {
			named: "freeze", holders: []string{"deploy", "freeze"}, position: 1,
			cause: "is held by LockClaim/deploy", note: "can start during the pause freeze",
		},
		"mistyped": {
			named: "frezze", holders: []string{"freeze"}, position: 2,
			cause: `is paused: "reason of freeze"; the pause freeze blocks the Job, and the pause frezze that the Job names does not exist`,
			note:  "the pause freeze blocks the Job, and the pause frezze that the Job names does not exist",
		},
		"second pause": {
			named: "freeze", holders: []string{"freeze"}, queued: []string{"restore"}, position: 1,
			cause: `is paused: "reason of restore"; the pause restore blocks the Job, which names only the pause freeze`,
			note:  "the pause restore blocks the Job, which names only the pause freeze",
		},
		"no pause": {
			named: "freeze", holders: []string{"deploy"}, position: 2,
			cause: "is held; the pause freeze that the Job names does not exist", note: "the pause freeze that the Job names does not exist",
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, owner := withHotfix(t, c.named, c.holders, c.queued), protocol.JobOwner("hotfix", "hotfix")
			row := b.View(ui.Query{Search: "job/hotfix"}).Requests[0].State
			if want := fmt.Sprintf("is waiting at position %d of 2; the lock %s", c.position, c.cause); strings.TrimSuffix(row, "; the controller is not serving this lock") != want {
				t.Errorf("its row says %q, want %q", row, want)
			}
			d, err := b.Details(t.Context(), "billing", "ledger", owner)
			fixture.Must(t, err)
			pane := fmt.Sprint(d.Workload.Fields)
			if want := fmt.Sprintf("{Lock ledger: it %s} {Position %d of 2}", c.cause, c.position); !strings.Contains(pane, want) {
				t.Errorf("its pane has %s, want %s", pane, want)
			}
			if strings.Contains(pane, protocol.PauseName("ledger", c.named)) {
				t.Errorf("its pane blames the pause that it names: %s", pane)
			}
			queued := d.Queue[slices.IndexFunc(d.Queue, func(w ui.Waiter) bool { return w.Owner == owner })]
			if queued.Place != fmt.Sprint(c.position) || queued.Note != c.note {
				t.Errorf("the queue has it at %s with %q, want %q", queued.Place, queued.Note, c.note)
			}
		})
	}
}
