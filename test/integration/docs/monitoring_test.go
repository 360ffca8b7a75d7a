package docs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

const monitoringPage = "docs/operations/monitoring.md"

// The documented commands give the account of kube-prometheus what it needs to discover and scrape the controller.
func TestMonitoring_Permissions(t *testing.T) {
	t.Parallel()
	shell(t, "default", env.Commands(t, monitoringPage, "permissions"))
	const canI = "kubectl auth can-i --as=system:serviceaccount:monitoring:prometheus-k8s "
	awaitOutput(t, "default", canI+"get /metrics", "yes")
	for _, resource := range []string{"services", "endpoints", "endpointslices.discovery.k8s.io", "pods"} {
		for _, verb := range []string{"list", "watch"} {
			awaitOutput(t, "default", canI+verb+" -n distlock-system "+resource, "yes")
		}
	}
}

// The documented commands create both objects, with the label by which kube-prometheus-stack selects them.
func TestMonitoring_ReleaseLabel(t *testing.T) {
	t.Parallel()
	const crd = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[2]s.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  names: {kind: %[1]s, plural: %[2]s}
  scope: Namespaced
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]`
	for _, kind := range []string{"ServiceMonitor", "PrometheusRule"} {
		plural := strings.ToLower(kind) + "s"
		apply(t, "default", fmt.Sprintf(crd, kind, plural))
		awaitOutput(t, "default", "kubectl get "+plural+" -o name", "")
	}
	testEnv.Shell(t, env.Root(t), "default", env.Commands(t, monitoringPage, "monitor")+env.Commands(t, monitoringPage, "label"))
	const selected = "kubectl -n distlock-system get servicemonitors,prometheusrules -l release=kube-prometheus-stack -o jsonpath='{.items[*].kind}'"
	awaitOutput(t, "default", selected, "ServiceMonitor PrometheusRule")
}
