package monitoring

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The ServiceMonitor selects the metrics Service.
func TestServiceMonitor_SelectsService(t *testing.T) {
	var service corev1.Service
	fixture.Must(t, yaml.UnmarshalStrict(read(t, "config", "manager", "metrics_service.yaml"), &service))
	var monitor struct {
		Metadata metav1.ObjectMeta `json:"metadata"`
		Spec     struct {
			Selector  metav1.LabelSelector `json:"selector"`
			Endpoints []struct {
				Port            string `json:"port"`
				Scheme          string `json:"scheme"`
				HonorLabels     bool   `json:"honorLabels"`
				BearerTokenFile string `json:"bearerTokenFile"`
			} `json:"endpoints"`
		} `json:"spec"`
	}
	fixture.Must(t, yaml.Unmarshal(read(t, "config", "prometheus", "monitor.yaml"), &monitor))
	if monitor.Metadata.Namespace != service.Namespace {
		t.Errorf("it looks in namespace %s, the service is in %s", monitor.Metadata.Namespace, service.Namespace)
	}
	wanted := monitor.Spec.Selector.MatchLabels
	labels := maps.Clone(service.Labels)
	maps.DeleteFunc(labels, func(k, v string) bool { return wanted[k] != v })
	if len(wanted) == 0 || !maps.Equal(labels, wanted) {
		t.Errorf("it selects %v, the service has %v", wanted, service.Labels)
	}
	e := monitor.Spec.Endpoints[0]
	if !slices.ContainsFunc(service.Spec.Ports, func(p corev1.ServicePort) bool { return p.Name == e.Port }) {
		t.Errorf("the service has no port %q", e.Port)
	}
	if e.Scheme != "https" || e.BearerTokenFile == "" {
		t.Error("it does not scrape over HTTPS as its service account")
	}
	if !e.HonorLabels {
		t.Error("without honorLabels the dashboard would show the controller's namespace, not the lock's")
	}
	// The Prometheus operator names the job of the target after the service.
	for _, expr := range exprsOfAlerts(t) {
		if target := `up{job="` + service.Name + `"}`; strings.Contains(expr, "up{") && !strings.Contains(expr, target) {
			t.Errorf("no target is like that of %s", expr)
		}
	}
}

// The ServiceMonitor does not depend on the default interval of Prometheus, with which the alerts about a lock may never fire.
func TestServiceMonitor_ScrapesOftenEnough(t *testing.T) {
	var monitor struct {
		Spec struct {
			Endpoints []struct {
				Interval metav1.Duration `json:"interval"`
			} `json:"endpoints"`
		} `json:"spec"`
	}
	fixture.Must(t, yaml.Unmarshal(read(t, "config", "prometheus", "monitor.yaml"), &monitor))
	if interval := monitor.Spec.Endpoints[0].Interval.Duration; interval <= 0 || interval > time.Minute {
		t.Errorf("its interval is %s, want one of at most a minute", interval)
	}
}
