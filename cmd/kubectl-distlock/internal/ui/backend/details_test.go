package backend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// emptyCluster has no history, events or pods.
type emptyCluster struct{ client.WithWatch }

func (emptyCluster) Get(_ context.Context, key client.ObjectKey, _ client.Object, _ ...client.GetOption) error {
	return apierrors.NewNotFound(schema.GroupResource{}, key.Name)
}

func (emptyCluster) List(context.Context, client.ObjectList, ...client.ListOption) error { return nil }

// withWaitingJobs returns a Backend whose lock ledger has the waiters job-0, job-1 and so on. Their UIDs are their names.
func withWaitingJobs(tb testing.TB, count int) *Backend {
	tb.Helper()
	first := time.Now().Add(-12 * time.Hour)
	jobs := make([]client.Object, count)
	for i := range jobs {
		j := gated("billing", fmt.Sprint("job-", i))
		j.UID = types.UID(j.Name)
		j.CreationTimestamp = metav1.NewTime(first.Add(time.Duration(i) * time.Second))
		j.Spec.Suspend = new(true)
		jobs[i] = j
	}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger", CreationTimestamp: metav1.NewTime(first)}}
	b := storedBoard()
	b.jobs.store(jobs...)
	b.locks.store(l)
	return b
}

// The picture and its text have as many waiters as the queue, and the page says that others are left out.
func TestDetails_LongQueue(t *testing.T) {
	t.Parallel()
	b := withWaitingJobs(t, 250)
	d, err := b.Details(t.Context(), "billing", "ledger", "")
	fixture.Must(t, err)
	if rows := strings.Count(d.Picture, `<g role="img"`); rows != ui.PageSize || len(d.Turns) != ui.PageSize {
		t.Errorf("the picture has %d rows and %d sentences, want %d", rows, len(d.Turns), ui.PageSize)
	}
	if d.Omitted == nil || !strings.Contains(d.Omitted.Text, "shows 100 of 250 entries") {
		t.Errorf("the note is %+v", d.Omitted)
	}
	d, err = b.Details(t.Context(), "billing", "ledger", protocol.JobOwner("job-249", "job-249"))
	fixture.Must(t, err)
	if !strings.Contains(d.Picture, "Job/job-249") {
		t.Errorf("the picture lacks the selected Job:\n%s", d.Picture)
	}
}

// BenchmarkDetails_WaitingJobs measures one refresh of the detail pane, without its requests to the API server.
func BenchmarkDetails_WaitingJobs(b *testing.B) {
	for _, jobs := range []int{2_000, 20_000} {
		b.Run(fmt.Sprint(jobs), func(b *testing.B) {
			backend := withWaitingJobs(b, jobs)
			var response []byte
			for b.Loop() {
				d, err := backend.Details(b.Context(), "billing", "ledger", "")
				fixture.Must(b, err)
				response, err = json.Marshal(d)
				fixture.Must(b, err)
			}
			b.ReportMetric(float64(len(response))/1e3, "KB/response")
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*jobs), "µs/Job")
		})
	}
}

// Details that lack a part because of an outage are stale, even before the watches have noticed it. A missing permission is no outage.
func TestDetails_StaleAtStartOfOutage(t *testing.T) {
	t.Parallel()
	for failure, want := range map[error]bool{
		apierrors.NewServiceUnavailable("restarting"):                             true,
		apierrors.NewUnauthorized("expired"):                                      true,
		apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("no role")): false,
	} {
		b := eventfulBoard()
		b.client.(*eventfulCluster).outage = failure
		d, err := b.Details(t.Context(), "billing", "devices", "")
		fixture.Must(t, err)
		if d.Stale != want {
			t.Errorf("after %q, the details are stale: %t", failure, d.Stale)
		}
	}
}
