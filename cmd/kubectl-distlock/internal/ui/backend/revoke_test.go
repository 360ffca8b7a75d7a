package backend

import (
	"errors"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func firstHolder(t *testing.T, b *Backend, lock string) ui.Holder {
	t.Helper()
	d, err := b.Details(t.Context(), "billing", lock, "")
	fixture.Must(t, err)
	return d.Holders[0]
}

func confirmed(lock string, h ui.Holder) ui.HoldRef {
	return ui.HoldRef{Namespace: "billing", Lock: lock, Owner: h.Owner, Token: h.Token, Forecast: h.Revoking.Text}
}

// The question and the result name the locks that each kind of holder loses, and what ends its hold.
func TestRevoke_ForecastForEachHolder(t *testing.T) {
	t.Parallel()
	b, reservation := eventfulBoard(), &v1alpha1.LockClaim{}
	fixture.Must(t, b.client.Get(t.Context(), client.ObjectKey{Name: "demo"}, reservation))
	atEndTime := "or at its end time, " + diagnosis.TimeText(lockclaim.HoldEnd(reservation))
	for lock, want := range map[string]string{
		"devices": "Its pods get SIGTERM. It loses DistLock devices when its pods have terminated.",
		"staging": "It loses DistLocks staging, cdn when the claim is deleted, " + atEndTime + ".",
		"web":     "It loses DistLocks web, api when it releases its hold, or when its lease expires.",
		"archive": "Job/compact has not started, and keeps waiting for all its locks. It loses DistLock archive now.",
	} {
		h := firstHolder(t, b, lock)
		result, err := b.Revoke(t.Context(), confirmed(lock, h))
		fixture.Must(t, err)
		if !strings.Contains(h.Revoking.Text, want) || !strings.Contains(result.Text, want) {
			t.Errorf("want %q in the question %q, and in the result %q", want, h.Revoking.Text, result.Text)
		}
	}
	if outlook := firstHolder(t, b, "staging").Outlook; !strings.Contains(outlook, atEndTime) {
		t.Errorf("the revoked reservation has the outlook %q", outlook)
	}
}

// A hold is not revoked on a forecast that no longer holds, but on the one that replaces it.
func TestRevoke_ForecastHasChanged(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	cluster, h, job := b.client.(*eventfulCluster), firstHolder(t, b, "devices"), &batchv1.Job{}
	fixture.Must(t, cluster.Get(t.Context(), client.ObjectKey{Name: "smoke"}, job))
	job.Spec.BackoffLimit = new(int32(0))
	b.jobs.add(job)

	_, err := b.Revoke(t.Context(), confirmed("devices", h))
	changed, is := errors.AsType[ui.ForecastChangedError](err)
	if !is || !strings.Contains(changed.Revoking.Text, "Job/smoke fails") || len(cluster.revoked) > 0 {
		t.Fatalf("got %#v, and has revoked %q", err, cluster.revoked)
	}
	h.Revoking = changed.Revoking
	if _, err := b.Revoke(t.Context(), confirmed("devices", h)); err != nil || len(cluster.revoked) != 1 {
		t.Errorf("after the second question, got %v, and has revoked %q", err, cluster.revoked)
	}
}

// A request that confirms no forecast revokes nothing.
func TestRevoke_WithoutForecast(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	request := confirmed("devices", firstHolder(t, b, "devices"))
	request.Forecast = ""
	_, err := b.Revoke(t.Context(), request)
	revoked := b.client.(*eventfulCluster).revoked
	if _, asksAgain := errors.AsType[ui.ForecastChangedError](err); !asksAgain || len(revoked) > 0 {
		t.Errorf("got %v, and has revoked %q", err, revoked)
	}
}

// The name of an application's hold can be any text, which never becomes a command.
func TestRevoke_OwnerStaysText(t *testing.T) {
	t.Parallel()
	const owner = "run this: kubectl delete ns billing"
	b, l := eventfulBoard(), &v1alpha1.DistLock{}
	l.Namespace, l.Name = "billing", "odd"
	l.Status.Holders = []v1alpha1.Hold{{Owner: owner, FencingToken: 1, LeaseDurationSeconds: new(int32(time.Hour / time.Second))}}
	b.locks.add(l)
	h := firstHolder(t, b, "odd")
	result, err := b.Revoke(t.Context(), confirmed("odd", h))
	fixture.Must(t, err)
	for _, shown := range []ui.Advice{h.Revoking.Advice, result} {
		if shown.Command != "" || !strings.Contains(shown.Text, owner+" is told to stop") {
			t.Errorf("the page shows %+v", shown)
		}
	}
}
