package policy

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/gate"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A cluster upgrade moves from the webhook, through both gates, to the policies. Meanwhile Jobs are created
// continuously, and the webhook's certificates are renewed.
func TestGate_MigrationWithoutGap(t *testing.T) {
	env.RequireMutatingPolicies(t, controlPlane)
	want := gatedJob(t)
	config := filepath.Join(env.Root(t), "config")
	fixture.Must(t, controlPlane.InstallFrom(t.Context(), filepath.Join(config, "older")))
	stopServing, err := env.ServeGate(t.Context(), controlPlane, func(s *gate.Server) {
		// A certificate is issued every five seconds. Its publication and its successor may each be late by a pause of the machine.
		s.Terms = gate.Terms{Valid: 25 * time.Second, Renew: 22 * time.Second, Trusted: 10 * time.Second}
	})
	fixture.Must(t, err)
	defer stopServing()
	wantSameJob(t, "by both", gatedJob(t), want)
	ctx, stop := context.WithCancel(t.Context())
	created := make(chan int)
	go func() { created <- createContinuously(ctx, t) }()
	defer func() {
		stop()
		t.Logf("%d Jobs were created", <-created)
	}()

	policies, err := policy.Mutating(v1alpha1.ControllerNamespace)
	fixture.Must(t, err)
	for _, p := range policies {
		fixture.Must(t, admin.Delete(t.Context(), p))
	}
	fixture.Must(t, controlPlane.AwaitPolicies(t.Context()))
	wantSameJob(t, "by the webhook", gatedJob(t), want)
	untilRenewed(t, 5) // by then, the first certificate has expired

	fixture.Must(t, controlPlane.InstallFrom(t.Context(), filepath.Join(config, "default")))
	configuration, err := policy.Webhooks(v1alpha1.ControllerNamespace)
	fixture.Must(t, err)
	fixture.Must(t, admin.Delete(t.Context(), configuration))
	wantSameJob(t, "by the policies again", gatedJob(t), want)
}

// untilRenewed waits until the webhook's certificates have been renewed n times.
func untilRenewed(t *testing.T, times int) {
	t.Helper()
	configurations := &admissionregistrationv1.MutatingWebhookConfigurationList{}
	var last []byte
	fixture.Must(t, fixture.Retry(t.Context(), func(ctx context.Context) error {
		if err := admin.List(ctx, configurations, client.MatchingFields{"metadata.name": policy.WebhookName}); err != nil {
			return err
		}
		if now := configurations.Items[0].Webhooks[0].ClientConfig.CABundle; !bytes.Equal(now, last) {
			last = now
			times--
		}
		if times >= 0 { // the first look is no renewal
			return fmt.Errorf("%d renewals are missing", times+1)
		}
		return nil
	}))
}

// createContinuously creates Jobs until ctx ends, and returns how many. It checks that each
// is gated.
func createContinuously(ctx context.Context, t *testing.T) (n int) {
	for ; ctx.Err() == nil; n++ {
		job := newJob("default", locked)
		if err := author.Create(ctx, job, client.DryRunAll); err != nil && ctx.Err() == nil {
			t.Errorf("rejected: %v", err)
			return n
		} else if missing := gateMissing(job); err == nil && missing != nil {
			t.Errorf("admitted without %v", missing)
			return n
		}
	}
	return n
}

// gatedJob returns a Job as the gate stores it, with an init container and the user's own variables.
func gatedJob(t *testing.T) *batchv1.Job {
	t.Helper()
	job := newJob("default", locked, initContainer(), variables(fieldEnv("NODE", "spec.nodeName")))
	fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
	return job
}

func wantSameJob(t *testing.T, how string, got, want *batchv1.Job) {
	t.Helper()
	for _, j := range []*batchv1.Job{got, want} { // the API server sets these
		for _, labels := range []map[string]string{j.Spec.Template.Labels, j.Spec.Selector.MatchLabels} {
			for _, key := range []string{"controller-uid", "job-name", batchv1.ControllerUidLabel, batchv1.JobNameLabel} {
				delete(labels, key)
			}
		}
	}
	if !reflect.DeepEqual(got.Spec, want.Spec) || !reflect.DeepEqual(got.Labels, want.Labels) || !reflect.DeepEqual(got.Annotations, want.Annotations) {
		t.Errorf("gated %s: %+v\nwant %+v", how, got, want)
	}
}
