package monitoring

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/go-logr/logr"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The metrics of both replicas are served to authorized clients.
func TestMetrics_ServedToAuthorizedClients(t *testing.T) {
	ctrl.SetLogger(logr.Discard())
	e := env.New(t)
	ns := e.Namespace(t)
	reader, stranger := account(t, e, ns, "reader", "distlock-metrics-reader"), account(t, e, ns, "stranger", "")
	leader := start(t, e)
	leader.awaitScrape(t, reader, "leads", func(s scrape) bool { return s.value("leader_election_master_status") == 1 })

	for name, c := range map[string]struct {
		token string
		want  int
	}{
		"nobody":               {"", http.StatusUnauthorized},
		"an invalid token":     {"invalid", http.StatusUnauthorized},
		"an account like many": {stranger, http.StatusForbidden},
		"one with the role":    {reader, http.StatusOK},
	} {
		code, body, err := leader.get(t.Context(), c.token)
		fixture.Must(t, err)
		if code != c.want {
			t.Errorf("%s gets %d, want %d", name, code, c.want)
		}
		if code != http.StatusOK && strings.Contains(string(body), "distlock_") {
			t.Errorf("%s is unauthorized, but got metrics", name)
		}
	}

	fixture.Must(t, e.Client().Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}}))
	fixture.Must(t, e.Client().Create(t.Context(), &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "claim"}, Spec: v1alpha1.LockClaimSpec{LockName: "ledger"},
	}))
	held := func(s scrape) bool { return s.value("distlock_holds") == 1 }
	reconciled := func(s scrape) bool { return s["controller_runtime_reconcile_time_seconds"] != nil } // when it has seen its own writes
	served := map[string]bool{}
	for name := range leader.awaitScrape(t, reader, "shows the hold and has reconciled", func(s scrape) bool { return held(s) && reconciled(s) }) {
		served[name] = true
	}
	wantAllServed(t, served)

	standby := start(t, e)
	s := standby.awaitScrape(t, reader, "counts the requests that it ends", func(s scrape) bool { return s["distlock_given_up_total"] != nil })
	delete(s, "distlock_given_up_total")
	for name, family := range s {
		for _, m := range family.GetMetric() {
			if strings.HasPrefix(name, "distlock_") && len(m.GetLabel()) > 0 {
				t.Errorf("the standby shows %s of %v", name, m.GetLabel())
			}
		}
	}
	fixture.Must(t, leader.Stop())
	standby.awaitScrape(t, reader, "leads and shows the hold", held)
}

// scrape holds the metrics of an endpoint, by name.
type scrape map[string]*dto.MetricFamily

// value returns the value of a gauge with one series. If there is none, it is negative.
func (s scrape) value(name string) float64 {
	if len(s[name].GetMetric()) != 1 {
		return -1
	}
	return s[name].GetMetric()[0].GetGauge().GetValue()
}

// account creates a service account, and binds it to a ClusterRole unless role is empty. It
// returns its token.
func account(t *testing.T, e *env.Env, ns, name, role string) string {
	t.Helper()
	fixture.Must(t, e.Client().Create(t.Context(), &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}}))
	if role != "" {
		binding := &rbacv1.ClusterRoleBinding{
			ObjectMeta: metav1.ObjectMeta{Name: ns + "-" + name},
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: ns, Name: name}},
		}
		fixture.Must(t, e.Client().Create(t.Context(), binding))
	}
	config, err := e.ServiceAccountConfig(t.Context(), ns, name)
	fixture.Must(t, err)
	return config.BearerToken
}

// manager is a replica of the controller that serves its metrics as in config/manager.
type manager struct{ *faults.Replica }

func start(t *testing.T, e *env.Env) *manager {
	t.Helper()
	return &manager{faults.StartReplica(t, e.Cluster, faults.ReplicaOptions{Flags: []string{env.WithoutWebhook, "--metrics-secure"}})}
}

// get scrapes the metrics with a token, or without one if it is empty.
func (m *manager) get(ctx context.Context, token string) (code int, body []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+m.Metrics+"/metrics", http.NoBody)
	if err != nil {
		return 0, nil, err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	// The replica's certificate is self-signed.
	c := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}}
	resp, err := c.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err = io.ReadAll(resp.Body)
	return resp.StatusCode, body, err
}

// awaitScrape scrapes until the metrics satisfy a condition. It retries a denial, because permissions take effect
// asynchronously.
func (m *manager) awaitScrape(t *testing.T, token, what string, wanted func(scrape) bool) scrape {
	t.Helper()
	var s scrape
	var last []byte
	var unreachable error
	err := fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		var code int
		if code, last, unreachable = m.get(ctx, token); code != http.StatusOK {
			return false, nil // not yet
		}
		parser := expfmt.NewTextParser(model.UTF8Validation)
		families, err := parser.TextToMetricFamilies(bytes.NewReader(last))
		s = families
		return err == nil && wanted(s), err
	})
	if err != nil {
		t.Fatalf("never %s: %v\n%s", what, errors.Join(err, unreachable), last)
	}
	return s
}
