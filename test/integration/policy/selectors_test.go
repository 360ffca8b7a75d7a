package policy

import (
	"context"
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// selectingBindings returns the shipped bindings that have a selector. It checks that each policy repeats the selector, and
// that no scope replaces it.
func selectingBindings(t *testing.T) (bindings []*unstructured.Unstructured) {
	t.Helper()
	files, err := policyFiles()
	fixture.Must(t, err)
	for _, file := range files {
		objects, err := manifests(file)
		fixture.Must(t, err)
		definition, binding := objects[0], objects[1]
		match, selects, _ := unstructured.NestedMap(binding.Object, "spec", "matchResources")
		if !selects {
			continue
		}
		conditions, _, _ := unstructured.NestedSlice(definition.Object, "spec", "matchConditions")
		repeats := len(conditions) > 0 && conditions[0].(map[string]any)["name"] == "gated"
		namespaces, _, _ := unstructured.NestedMap(match, "namespaceSelector")
		if !repeats || len(namespaces) > 0 || slices.Contains(policy.Scoped, binding.GetName()) {
			t.Errorf("%s depends on the selector of its binding, or a scope replaces that", binding.GetName())
		}
		if !byWebhook || !policy.IsMutating(binding.GetName()) {
			bindings = append(bindings, binding)
		}
	}
	return bindings
}

// An upgrade or rollback replaces a policy and its binding one at a time. So a policy must select only gated objects even if
// its binding has no selector.
func TestSelectors_BindingWithoutSelector(t *testing.T) {
	bindings := selectingBindings(t)
	for _, binding := range bindings {
		unselective := binding.DeepCopy()
		fixture.Must(t, admin.Patch(t.Context(), unselective, client.RawPatch(types.MergePatchType, []byte(`{"spec": {"matchResources": null}}`))))
		t.Cleanup(func() {
			restore := client.MergeFrom(unselective.DeepCopy())
			unselective.Object["spec"] = binding.Object["spec"]
			fixture.Must(t, admin.Patch(context.WithoutCancel(t.Context()), unselective, restore))
		})
	}
	fixture.Must(t, controlPlane.AwaitPolicies(t.Context()))
	ns := newNamespace(t)

	pod := &corev1.Pod{Spec: newTemplate().Spec.Template.Spec}
	pod.ObjectMeta = metav1.ObjectMeta{Namespace: ns, Name: "unrelated", Annotations: map[string]string{v1alpha1.LockAnnotation: "nightly"}}
	pod.Spec.SchedulerName = "none"
	pod.Annotations["helm.sh/hook"] = "test" // admission rejects other pods without an owner
	fixture.Must(t, fixture.Retry(t.Context(), func(ctx context.Context) error { return admin.Create(ctx, pod) }))
	if len(pod.Spec.Containers[0].Env) > 0 {
		t.Errorf("an unrelated pod has %v", pod.Spec.Containers[0].Env)
	}
	change{"an unrelated pod", false, `{"metadata": {"labels": {"controller-uid": "x"}}}`, ""}.try(t, author, pod)

	const toKueue = `{"metadata": {"labels": {"kueue.x-k8s.io/queue-name": "q"}}}`
	job := newJob(ns, annotatePods("cronjob.distlock.dev/overrides.mode", ""), spec(func(s *batchv1.JobSpec) { s.Suspend = new(true) }))
	fixture.Must(t, author.Create(t.Context(), job))
	change{"an unrelated Job", true, toKueue, ""}.try(t, author, job)
	change{"a gated Job", true, toKueue, immutableMessage}.try(t, author, waitingJob(t, ns))
}

// With matchPolicy Exact, a policy would miss another version of its resources.
func TestSelectors_OnlyOneVersionIsServed(t *testing.T) {
	groups, err := discovery.NewDiscoveryClientForConfigOrDie(adminConfig).ServerGroups()
	fixture.Must(t, err)
	for _, group := range groups.Groups {
		matchedByVersion := slices.Contains([]string{"", "batch", "apps"}, group.Name)
		if matchedByVersion && (len(group.Versions) != 1 || group.Versions[0].Version != "v1") {
			t.Errorf("add %v to the policies", group.Versions)
		}
	}
}
