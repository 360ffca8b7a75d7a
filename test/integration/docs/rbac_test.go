package docs

import (
	"context"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// access is a request to the API server, and whether it is allowed.
type access struct {
	verb, resource, subresource, name string
	selectedName                      string // the object's name, if metadata.name selects it
	allowed                           bool
}

// The cluster's built-in roles include permissions for locks.
func TestRBAC_AggregatedRoles(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	read := []access{
		{verb: "get", resource: "distlocks", allowed: true},
		{verb: "list", resource: "lockclaims", allowed: true},
		{verb: "watch", resource: "distlocks", allowed: true},
		{verb: "get", resource: "distlocks", subresource: "status", allowed: true},
		{verb: "update", resource: "lockclaims", subresource: "status"}, // only the controller may do this
	}
	write := func(allowed bool) []access {
		return []access{
			{verb: "create", resource: "distlocks", allowed: allowed},
			{verb: "update", resource: "distlocks", allowed: allowed},
			{verb: "delete", resource: "lockclaims", allowed: allowed},
			{verb: "patch", resource: "distlocks", subresource: "status", allowed: allowed},
		}
	}
	hold := []access{
		{verb: "patch", resource: "distlocks", subresource: "status", allowed: true},
		{verb: "get", resource: "distlocks", subresource: "status", allowed: true},
		{verb: "create", resource: "lockclaims", allowed: true},
		{verb: "delete", resource: "lockclaims", allowed: true},
		{verb: "update", resource: "distlocks"},
		{verb: "delete", resource: "distlocks"},
	}
	for role, wants := range map[string][]access{
		"view": append(write(false), read...), "edit": append(write(true), read...), "admin": append(write(true), read...),
		"distlock-holder-role": hold,
	} {
		t.Run(role, func(t *testing.T) {
			user := "user-of-" + role
			shell(t, ns, "kubectl create rolebinding "+role+" --clusterrole="+role+" --user="+user)
			for _, want := range append(wants, access{verb: "oversee", resource: "distlocks", allowed: role == "admin"}) {
				wantAccess(t, ns, user, want)
			}
		})
	}
}

// The namespace label enforces hold ownership.
func TestRBAC_HoldOwnershipLabel(t *testing.T) {
	t.Parallel()
	ns := namespace(t, lock)
	shell(t, ns, "kubectl create rolebinding holder --clusterrole=distlock-holder-role --user=holder-of-"+ns)
	wantAccess(t, ns, "holder-of-"+ns, access{verb: "patch", resource: "distlocks", subresource: "status", allowed: true})
	raise := "kubectl patch distlock ledger --subresource=status --type=merge -p '{\"status\": {\"fencingToken\": 9000000000000000000}}' --dry-run=server --as=holder-of-" + ns
	shell(t, ns, raise)
	shell(t, ns, "namespace="+ns+"\n"+env.Commands(t, "docs/operations/rbac.md", "guard"))
	awaitOutput(t, ns, "("+raise+" 2>&1 || true) | grep -o 'requires the verb oversee'", "requires the verb oversee")
}

// The example Role grants access to only one lock.
func TestRBAC_ExampleRoleCoversOneLock(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	testEnv.Shell(t, env.Root(t), ns, "kubectl apply -f config/samples/one-lock.yaml")
	who := "system:serviceaccount:" + ns + ":report-service"
	for _, want := range []access{
		{verb: "get", resource: "distlocks", name: "reports", allowed: true},
		{verb: "get", resource: "distlocks", name: "ledger"},
		{verb: "list", resource: "distlocks", selectedName: "reports", allowed: true},
		{verb: "watch", resource: "distlocks", selectedName: "reports", allowed: true},
		{verb: "list", resource: "distlocks"},
		{verb: "watch", resource: "distlocks", selectedName: "ledger"},
		{verb: "get", resource: "distlocks", subresource: "status", name: "reports", allowed: true},
		{verb: "update", resource: "distlocks", subresource: "status", name: "reports", allowed: true},
		{verb: "patch", resource: "distlocks", subresource: "status", name: "reports", allowed: true},
		{verb: "patch", resource: "distlocks", subresource: "status", name: "ledger"},
		{verb: "update", resource: "distlocks", name: "reports"},
		{verb: "delete", resource: "distlocks", name: "reports"},
		{verb: "create", resource: "lockclaims", allowed: true},
		{verb: "watch", resource: "lockclaims", selectedName: "mine", allowed: true},
		{verb: "delete", resource: "lockclaims", name: "mine", allowed: true},
		{verb: "list", resource: "lockclaims", selectedName: "mine", allowed: true}, // by kubectl wait
		{verb: "update", resource: "lockclaims", name: "mine"},
	} {
		wantAccess(t, ns, who, want)
	}
	question := strings.ReplaceAll(env.Commands(t, "docs/operations/rbac.md", "can"), "serviceaccount:default:", "serviceaccount:"+ns+":")
	if out := shell(t, ns, question); out != "yes\n" {
		t.Errorf("kubectl auth can-i printed %q", out)
	}
	if out := runFailingScript(t, ns, strings.ReplaceAll(question, "distlocks/reports", "distlocks/ledger")); !strings.HasPrefix(out, "no") {
		t.Errorf("of another lock, kubectl auth can-i printed %q", out)
	}
}

// A list request is authorized by its field selector, so send a real one that selects the lock by name.
func TestRBAC_ExampleRoleListsByName(t *testing.T) {
	t.Parallel()
	ns := namespace(t, strings.ReplaceAll(lock, "ledger", "reports"), lock)
	testEnv.Shell(t, env.Root(t), ns, "kubectl apply -f config/samples/one-lock.yaml")
	as := " --as=system:serviceaccount:" + ns + ":report-service"
	awaitOutput(t, ns, "kubectl get distlocks --field-selector=metadata.name=reports -o name"+as, "distlock.distlock.dev/reports")
	if out := runFailingScript(t, ns, "kubectl get distlocks"+as); !strings.Contains(out, "cannot list") {
		t.Errorf("got %q", out)
	}
}

// wantAccess polls until the access review matches, because roles take effect asynchronously.
func wantAccess(t *testing.T, ns, user string, want access) {
	t.Helper()
	review := &authorizationv1.SubjectAccessReview{}
	review.Spec.User = user
	if rest, ok := strings.CutPrefix(user, "system:serviceaccount:"); ok {
		group, _, _ := strings.Cut(rest, ":")
		review.Spec.Groups = []string{"system:serviceaccounts", "system:serviceaccounts:" + group}
	}
	review.Spec.ResourceAttributes = &authorizationv1.ResourceAttributes{
		Namespace: ns, Verb: want.verb, Group: "distlock.dev", Resource: want.resource, Subresource: want.subresource, Name: want.name,
	}
	if want.selectedName != "" {
		review.Spec.ResourceAttributes.Name = want.selectedName // as the API server does
		review.Spec.ResourceAttributes.FieldSelector = &authorizationv1.FieldSelectorAttributes{
			RawSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, want.selectedName).String(),
		}
	}
	err := fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		asked := review.DeepCopy()
		err := testEnv.Client().Create(ctx, asked)
		return err == nil && asked.Status.Allowed == want.allowed, err
	})
	if err != nil {
		t.Errorf("%s: %+v: the access review never matched: %v", user, want, err)
	}
}
