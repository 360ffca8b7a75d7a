package cluster

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// NeedsWebhook reports whether this Kubernetes needs the webhook as the gate, because it
// has no mutating policies.
func (c *Cluster) NeedsWebhook() (bool, error) {
	served, err := c.client.Discovery().ServerResourcesForGroupVersion(admissionregistrationv1.SchemeGroupVersion.String())
	if err != nil {
		return false, fmt.Errorf("asking for the kinds of policies: %w", err)
	}
	return !slices.ContainsFunc(served.APIResources, func(r metav1.APIResource) bool { return r.Kind == "MutatingAdmissionPolicy" }), nil
}

// localizeWebhook points the webhook configuration at a local port, because Services don't work here. Other documents are
// unchanged.
func (c *Cluster) localizeWebhook(document []byte) ([]byte, error) {
	if !bytes.Contains(document, []byte("kind: MutatingWebhookConfiguration")) {
		return document, nil
	}
	configuration := &admissionregistrationv1.MutatingWebhookConfiguration{}
	if err := yaml.Unmarshal(document, configuration); err != nil {
		return nil, err
	}
	for i := range configuration.Webhooks {
		at := &configuration.Webhooks[i].ClientConfig
		url := "https://" + net.JoinHostPort(loopback, strconv.Itoa(c.gatePort)) + *at.Service.Path
		at.Service = nil
		at.URL = &url
	}
	return yaml.Marshal(configuration)
}

// AwaitGate returns when a Job that names a lock is gated. If the gate is a webhook, a
// controller must serve it.
func (c *Cluster) AwaitGate(ctx context.Context) error {
	job := fixture.Job(metav1.NamespaceDefault, "gated", "lock")
	var last error
	err := fixture.PollWithin(ctx, startTimeout, func(ctx context.Context) (bool, error) {
		var got *batchv1.Job
		got, last = c.client.BatchV1().Jobs(job.Namespace).Create(ctx, job, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		return last == nil && fixture.Suspended(got), nil
	})
	if err != nil {
		return fmt.Errorf("waiting for the gate: %w: %w", err, last)
	}
	return nil
}
