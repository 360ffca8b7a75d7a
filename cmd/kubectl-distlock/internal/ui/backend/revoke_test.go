package backend

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
		"devices": "Its pods get SIGTERM when the DistLock controller stops the Job. It loses DistLock devices when its pods have terminated.",
		"staging": "It loses DistLocks staging, cdn when the claim is deleted, " + atEndTime + ".",
		"web":     "It loses DistLocks web, api when it releases its hold, or when its lease expires.",
		"archive": "Job/compact has not started, and keeps waiting for all its locks, from the end of the queue. It loses DistLock archive now.",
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

// staleWatch is a cluster in which a Job has changed, although its watch shows no change.
type staleWatch struct {
	*eventfulCluster
	job *batchv1.Job
	err error
}

func (c staleWatch) Get(ctx context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	if job, isJob := into.(*batchv1.Job); isJob {
		c.job.DeepCopyInto(job)
		return c.err
	}
	return c.eventfulCluster.Get(ctx, key, into)
}

// The Job is read from the API server before a revocation. A user who may only watch Jobs can still revoke.
func TestRevoke_WatchIsStale(t *testing.T) {
	t.Parallel()
	forbidden := apierrors.NewForbidden(batchv1.Resource("jobs"), "smoke", errors.New("no"))
	for name, c := range map[string]struct {
		change func(*batchv1.Job)
		err    error
		want   string // in the error or the new forecast; empty if the hold is revoked
	}{
		"unchanged":    {change: func(*batchv1.Job) {}},
		"no retries":   {change: func(j *batchv1.Job) { j.Spec.BackoffLimit = new(int32(0)) }, want: "Job/smoke fails"},
		"recreated":    {change: func(j *batchv1.Job) { j.UID = "other" }, want: "it was deleted"},
		"no response":  {change: func(*batchv1.Job) {}, err: context.DeadlineExceeded, want: "has not responded"},
		"only watched": {change: func(*batchv1.Job) {}, err: forbidden},
	} {
		b := eventfulBoard()
		h := firstHolder(t, b, "devices")
		cluster := staleWatch{eventfulCluster: b.client.(*eventfulCluster), job: &batchv1.Job{}, err: c.err}
		fixture.Must(t, cluster.eventfulCluster.Get(t.Context(), client.ObjectKey{Name: "smoke"}, cluster.job))
		c.change(cluster.job)
		b.client = cluster
		_, err := b.Revoke(t.Context(), confirmed("devices", h))
		changed, _ := errors.AsType[ui.ForecastChangedError](err)
		if said := fmt.Sprint(err, changed.Revoking.Text); !strings.Contains(said, c.want) || (len(cluster.revoked) > 0) != (c.want == "") {
			t.Errorf("%s: it says %q, and has revoked %q", name, said, cluster.revoked)
		}
	}
}

// A Job has a forecast for each button.
func TestRevoke_ForecastForFailing(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	if job := firstHolder(t, b, "devices").Revoking; !strings.Contains(job.Text, "queues again") || !strings.Contains(job.Failing, "Job/smoke fails") {
		t.Errorf("a Job has the forecast %+v", job)
	}
	if claim := firstHolder(t, b, "staging").Revoking; claim.Failing != "" {
		t.Errorf("a claim has the forecast %+v", claim)
	}
}

// Once the page shows that the controller is not serving, so do the question and the result. An application stops without it.
func TestRevoke_ControllerIsNotServing(t *testing.T) {
	t.Parallel()
	const caution = "must return before"
	b := eventfulBoard()
	b.View(ui.Query{})
	h := firstHolder(t, b, "archive")
	result, err := b.Revoke(t.Context(), confirmed("archive", h))
	fixture.Must(t, err)
	if !strings.Contains(h.Revoking.Caution, caution) || !strings.Contains(result.Text, caution) {
		t.Errorf("the question is %+v, and the result %q", h.Revoking, result.Text)
	}
	if application := firstHolder(t, b, "web").Revoking; application.Caution != "" {
		t.Errorf("an application has the forecast %+v", application)
	}

	served := storedBoard()
	served.locks.store(&v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: "billing", Name: "ledger"}})
	served.View(ui.Query{})
	if got := served.caution(diagnosis.RevocationForecast{}); got != "" {
		t.Errorf("without a problem, the caution is %q", got)
	}
}

// If a partial hold has become complete, the result says that the Job holds the lock.
func TestRevoke_HoldWasReplaced(t *testing.T) {
	t.Parallel()
	b := eventfulBoard()
	request := confirmed("archive", firstHolder(t, b, "archive"))
	request.Token = "6"
	result, err := b.Revoke(t.Context(), request)
	fixture.Must(t, err)
	revoked := b.client.(*eventfulCluster).revoked
	if !strings.Contains(result.Text, "Job/compact now holds the lock with the new token 7") || len(revoked) > 0 {
		t.Errorf("it says %q, and has revoked %q", result.Text, revoked)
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
