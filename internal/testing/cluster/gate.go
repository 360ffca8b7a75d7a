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
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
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
	job := &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{Name: "gated", Annotations: map[string]string{v1alpha1.LockAnnotation: "lock"}},
		Spec: batchv1.JobSpec{Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{
			RestartPolicy: corev1.RestartPolicyNever, Containers: []corev1.Container{{Name: "main", Image: "example.com/work"}},
		}}},
	}
	var last error
	err := wait.PollUntilContextTimeout(ctx, pollInterval, startTimeout, true, func(ctx context.Context) (bool, error) {
		var got *batchv1.Job
		got, last = c.client.BatchV1().Jobs(metav1.NamespaceDefault).Create(ctx, job, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		return last == nil && ptr.Deref(got.Spec.Suspend, false), nil
	})
	if err != nil {
		return fmt.Errorf("waiting for the gate: %w: %w", err, last)
	}
	return nil
}
