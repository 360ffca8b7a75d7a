package main

import (
	"fmt"
	"strings"
	"testing"
)

// Only the mutating requests of the given user agents count, whether or not they succeed, and leader election does not.
func TestCountWrites_Classification(t *testing.T) {
	const status = "/apis/distlock.dev/v1alpha1/namespaces/bench/distlocks/lock/status"
	for _, tc := range []struct {
		verb, uri, agent string
		code, want       int
	}{
		{"PUT", status, program, 200, 1},
		{"PUT", status, lockAgent, 409, 1},
		{"POST", "/apis/events.k8s.io/v1/namespaces/bench/events", program, 201, 1},
		{"PATCH", "/apis/batch/v1/namespaces/bench/jobs/a?fieldManager=b", program, 422, 1},
		{"DELETE", "/apis/distlock.dev/v1alpha1/namespaces/bench/lockclaims/a", lockAgent, 200, 1},
		{"GET", status, program, 200, 0},
		{"LIST", "/api/v1/namespaces/bench/pods?limit=1", program, 200, 0},
		{"WATCH", "/apis/batch/v1/jobs", program, 200, 0},
		{"PUT", "/apis/coordination.k8s.io/v1/namespaces/distlock-system/leases/x", program, 200, 0},
		{"PUT", "/apis/batch/v1/namespaces/bench/jobs/a/status", "kube-controller-manager", 200, 0},
	} {
		log := fmt.Sprintf(`I0730 12:00:00.000001    7 httplog.go:141] "HTTP" verb=%q URI=%q latency="4ms" userAgent="%s/v0.0.0 (linux/amd64)" audit-ID="x" resp=%d
I0730 12:00:04.000000    7 controller.go:1] a line about userAgent="manager/v0.0.0"
`, tc.verb, tc.uri, tc.agent, tc.code)
		if got, err := countWrites(strings.NewReader(log), program, lockAgent); got != tc.want || err != nil {
			t.Errorf("%s %s by %s: got %d, %v, want %d", tc.verb, tc.uri, tc.agent, got, err, tc.want)
		}
	}
}
