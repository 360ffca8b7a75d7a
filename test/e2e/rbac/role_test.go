// Package rbac compares the controller's permissions with its requests in the audit log.
package rbac

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// fixture.Timeout is long enough for a second write of a lock's history, a minute after the first.

// auditPolicy makes the API server log the controller's requests.
const auditPolicy = `{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": [
	{"level": "Metadata", "users": ["` + v1alpha1.ControllerUser + `"]}, {"level": "None"}]}`

// The test exercises every feature of the controller. No request may be denied, and every permission must be used. Add
// new features here.
func TestControllerRole_LeastPrivilege(t *testing.T) {
	dir := t.TempDir()
	policy, log := filepath.Join(dir, "policy"), filepath.Join(dir, "log")
	fixture.Must(t, os.WriteFile(policy, []byte(auditPolicy), 0o600))
	e, err := env.Start(t.Context(), env.Pods, func(o *cluster.Options) {
		// Without these feature gates, a Job that has run is restarted as it was before Kubernetes 1.36.
		const gates = "--feature-gates=MutableSchedulingDirectivesForSuspendedJobs=false,MutablePodResourcesForSuspendedJobs=false"
		o.APIServerArgs = []string{"--audit-policy-file=" + policy, "--audit-log-path=" + log, gates}
		o.ControllerManagerArgs = []string{gates}
	})
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, e.Stop()) })
	ns := e.Namespace(t)
	run := func(script string) { t.Helper(); e.Shell(t, env.Root(t), ns, script) }

	t.Log("what was annotated before the policies were there is taken in")
	run("kubectl delete -k config/policy")
	fixture.Must(t, e.AwaitPolicies(t.Context()))
	run(apply(lock, cronJob, job("early", "ledger", "sleep 1000")))
	metrics := startController(t, e)
	awaitUsed(t, log, func(used map[string]bool) bool { return used["distlock-manager-role: create events.k8s.io/events"] }) // it has created an event
	run(`kubectl apply --server-side -k config/policy
		kubectl wait --for=jsonpath='{.spec.jobTemplate.spec.template.metadata.annotations}' cronjob/cron --timeout=1m
		kubectl wait --for=jsonpath='{.metadata.labels.distlock\.dev/gated}'=true job/early --timeout=1m`)

	t.Log("Jobs wait, hold, end, and are revoked and deleted, including on a missing lock and a new key")
	run("kubectl delete job early --wait=false\n" + apply(perKeyLock, job("keyed", "orders.4711", "true"),
		job("done", "ledger", "true"), job("deleted", "ledger", "sleep 1000"), job("lost", "missing", "true")) + `
		kubectl wait --for=condition=Complete job/done --timeout=1m
		kubectl wait --for=jsonpath='{.status.active}'=1 job/deleted --timeout=1m
		uid=$(kubectl get cronjob cron -o jsonpath='{.metadata.uid}')
		kubectl create -f - <<END
		{apiVersion: batch/v1, kind: Job, metadata: {name: skipped, annotations: {distlock.dev/lock: ledger, distlock.dev/if-held: Skip,
			batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-01-01T00:00:00Z"},
			ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: cron, uid: $uid, controller: true}]},
			spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: example.com/work}]}}}}
END
		kubectl wait --for=delete job/skipped --timeout=1m
		kubectl patch distlock ledger --subresource=status --type=json \
			-p '[{"op": "add", "path": "/status/holders/0/revokeTime", "value": "2026-01-01T00:00:00.000000Z"}]'`)
	awaitUsed(t, log, func(used map[string]bool) bool { return used["distlock-manager-role: patch batch/jobs/status"] }) // it runs again
	run("kubectl delete job deleted")

	t.Log("claims are granted, deleted, and expire")
	run(apply(claim("bound", "")) + `
		kubectl wait --for=condition=Granted lockclaim/bound --timeout=2m
		kubectl delete lockclaim bound
		for i in 1 2; do
		` + apply(claim("leased", ", leaseDurationSeconds: 3")) + `
		kubectl wait --for=delete lockclaim/leased --timeout=1m
		done`)

	t.Log("a key follows its parent")
	run(`kubectl patch distlock orders --type=merge -p '{"spec": {"allowedNamespaces": ["guest"]}}'
		kubectl wait --for=jsonpath='{.spec.allowedNamespaces[0]}'=guest distlock/orders.4711 --timeout=1m`)

	t.Log("a member cluster requests a lock")
	run(apply(claim("member, annotations: {distlock.dev/for: Job/app/report}", "")) + "kubectl wait --for=condition=Granted lockclaim/member --timeout=1m")

	t.Log("the installation gets a scope")
	run(`kubectl patch validatingadmissionpolicybinding distlock-check-pods --type=merge \
		-p '{"spec": {"matchResources": {"namespaceSelector": {"matchExpressions": [{"key": "excluded", "operator": "DoesNotExist"}]}}}}'`)

	t.Log("a client requests the metrics")
	scrape(t, e, ns, metrics)

	granted := permissions(t, e)
	used := awaitUsed(t, log, func(used map[string]bool) bool {
		return !slices.ContainsFunc(granted, func(r string) bool { return !wasUsed(used, r) })
	})
	for _, r := range granted {
		if !wasUsed(used, r) {
			t.Errorf("never used: %s", r)
		}
	}
	t.Logf("used:\n%s", strings.Join(slices.Sorted(maps.Keys(used)), "\n"))
}

// awaitUsed polls the audit log until the used permissions satisfy a condition, or it times out.
func awaitUsed(t *testing.T, log string, wanted func(used map[string]bool) bool) (used map[string]bool) {
	t.Helper()
	_ = fixture.Poll(t.Context(), func(context.Context) (bool, error) {
		used = usedPermissions(t, log)
		return wanted(used), nil
	})
	return used
}

const (
	lock       = `{apiVersion: distlock.dev/v1alpha1, kind: DistLock, metadata: {name: ledger}}`
	perKeyLock = `{apiVersion: distlock.dev/v1alpha1, kind: DistLock, metadata: {name: orders}, spec: {perKey: true}}`
	cronJob    = `{apiVersion: batch/v1, kind: CronJob, metadata: {name: cron, annotations: {distlock.dev/lock: ledger}},
		spec: {schedule: "0 0 31 2 *", jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: example.com/work}]}}}}}}`
)

func job(name, lock, command string) string {
	return fmt.Sprintf(`{apiVersion: batch/v1, kind: Job, metadata: {name: %s, annotations: {distlock.dev/lock: %s}},
		spec: {template: {spec: {restartPolicy: Never, terminationGracePeriodSeconds: 1, containers: [{name: main, image: example.com/work, command: [sh, -c, %q]}]}}}}`, name, lock, command)
}

func claim(name, more string) string {
	return fmt.Sprintf(`{apiVersion: distlock.dev/v1alpha1, kind: LockClaim, metadata: {name: %s}, spec: {lockName: ledger%s}}`, name, more)
}

func apply(objects ...string) string {
	return "kubectl create -f - <<'END'\n" + strings.Join(objects, "\n---\n") + "\nEND\n"
}

// startController starts the controller with the flags of config/manager, and returns the
// address of its metrics.
func startController(t *testing.T, e *env.Env) string {
	t.Helper()
	return faults.StartReplica(t, e.Cluster, faults.ReplicaOptions{Once: true, Flags: []string{"--metrics-secure"}}).Metrics
}

// scrape requests the metrics as an unauthorized user, which makes the controller review the token and its access.
func scrape(t *testing.T, e *env.Env, ns, address string) {
	t.Helper()
	config, err := e.ServiceAccountConfig(t.Context(), ns, "default")
	fixture.Must(t, err)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+address+"/metrics", http.NoBody)
	fixture.Must(t, err)
	req.Header.Set("Authorization", "Bearer "+config.BearerToken)
	c := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} // the controller has signed its certificate itself
	resp, err := c.Do(req)
	fixture.Must(t, err)
	fixture.Must(t, resp.Body.Close())
	if resp.StatusCode != http.StatusForbidden {
		t.Errorf("an unauthorized client got %s", resp.Status)
	}
}

// permissions returns the permissions of the controller's roles, each as "ROLE: VERB GROUP/RESOURCE".
func permissions(t *testing.T, e *env.Env) []string {
	t.Helper()
	var (
		bindings        rbacv1.RoleBindingList
		clusterBindings rbacv1.ClusterRoleBindingList
		all             []string
	)
	fixture.Must(t, errors.Join(e.Client().List(t.Context(), &bindings), e.Client().List(t.Context(), &clusterBindings)))
	add := func(role client.Object, rules *[]rbacv1.PolicyRule) {
		fixture.Must(t, e.Client().Get(t.Context(), client.ObjectKeyFromObject(role), role))
		for _, rule := range *rules {
			for _, group := range rule.APIGroups {
				for _, resource := range rule.Resources {
					for _, verb := range rule.Verbs {
						all = append(all, fmt.Sprintf("%s: %s %s/%s", role.GetName(), verb, group, resource))
					}
				}
			}
		}
	}
	for _, b := range clusterBindings.Items {
		if isController(b.Subjects) {
			role := &rbacv1.ClusterRole{}
			role.Name = b.RoleRef.Name
			add(role, &role.Rules)
		}
	}
	for _, b := range bindings.Items {
		if isController(b.Subjects) {
			role := &rbacv1.Role{}
			role.Namespace, role.Name = b.Namespace, b.RoleRef.Name
			add(role, &role.Rules)
		}
	}
	return all
}

func isController(subjects []rbacv1.Subject) bool {
	return slices.ContainsFunc(subjects, func(s rbacv1.Subject) bool {
		return s.Kind == rbacv1.ServiceAccountKind && s.Namespace == v1alpha1.ControllerNamespace && s.Name == v1alpha1.ControllerServiceAccount
	})
}

// auditEvent has the parts of a line in the audit log that the test reads.
type auditEvent struct {
	Verb, RequestURI string
	ObjectRef        struct{ Resource, APIGroup, Subresource string }
	Annotations      map[string]string
}

var allowedBy = regexp.MustCompile(`of (?:Cluster)?Role "([^"]*)"`)

// usedPermissions returns the permissions in the audit log, in the same form. A denied request fails the test.
func usedPermissions(t *testing.T, log string) map[string]bool {
	t.Helper()
	text, err := os.ReadFile(log)
	fixture.Must(t, err)
	used := map[string]bool{}
	for line := range bytes.Lines(text) {
		var e auditEvent
		if json.Unmarshal(line, &e) != nil {
			continue // this line is not complete yet
		}
		if e.Annotations["authorization.k8s.io/decision"] != "allow" {
			t.Fatalf("rejected: %s %s: %s", e.Verb, e.RequestURI, e.Annotations["authorization.k8s.io/reason"])
		}
		resource := e.ObjectRef.Resource
		if e.ObjectRef.Subresource != "" {
			resource += "/" + e.ObjectRef.Subresource
		}
		if by := allowedBy.FindStringSubmatch(e.Annotations["authorization.k8s.io/reason"]); by != nil {
			used[fmt.Sprintf("%s: %s %s/%s", by[1], e.Verb, e.ObjectRef.APIGroup, resource)] = true
		}
	}
	return used
}

// wasUsed reports whether a permission was used. list counts as used with watch, because older API servers need it.
// Deleting a lock takes an hour, and is covered by TestPerKey_IdleLockIsDeleted instead.
func wasUsed(used map[string]bool, permission string) bool {
	return used[permission] || used[strings.Replace(permission, ": list ", ": watch ", 1)] || permission == "distlock-manager-role: delete distlock.dev/distlocks"
}
