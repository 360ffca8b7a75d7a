package install

import (
	"context"
	"net/http"
	"testing"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Each response names the priority level of its request.
func TestElection_NotDelayedByOtherRequests(t *testing.T) {
	addPriorityLevel(t)
	schema := &flowcontrolv1.FlowSchema{}
	fixture.Must(t, testEnv.Client().Get(t.Context(), client.ObjectKey{Name: "distlock-leader-election"}, schema))
	config, err := testEnv.ControllerConfig(t.Context())
	fixture.Must(t, err)
	line := ""
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(req *http.Request) (*http.Response, error) {
			resp, err := next.RoundTrip(req)
			if err == nil {
				line = resp.Header.Get(flowcontrolv1.ResponseHeaderMatchedFlowSchemaUID)
			}
			return resp, err
		})
	})
	c, err := kubernetes.NewForConfig(rest.CopyConfig(config))
	fixture.Must(t, err)
	err = fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		_, _ = c.CoordinationV1().Leases(v1alpha1.ControllerNamespace).Get(ctx, "distlock-controller-manager.distlock.dev", metav1.GetOptions{})
		return line == string(schema.UID), nil
	})
	if err != nil {
		t.Errorf("it waits in the line of the FlowSchema with the uid %q", line)
	}
	_, _ = c.CoreV1().Pods(v1alpha1.ControllerNamespace).List(t.Context(), metav1.ListOptions{})
	if line == string(schema.UID) {
		t.Error("so does all else")
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }
