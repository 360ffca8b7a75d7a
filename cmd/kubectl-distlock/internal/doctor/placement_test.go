package doctor

import (
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// shareNode expects a warning only while two ready replicas share a node, and another node would accept one.
func (p brokenCluster) shareNode() {
	const healthyNode = `{"metadata": {"labels": {"pool": "system"}}, "spec": {"unschedulable": false, "taints": null}}`
	const readiness = `{"status": {"conditions": [{"type": "Ready", "status": %q}]}}`
	addNode := func(name string) *corev1.Node {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
		fixture.Must(p, p.Create(p.Context(), node))
		fixture.Must(p, p.patch(node, healthyNode))
		p.patchStatus(node, fmt.Sprintf(readiness, corev1.ConditionTrue))
		return node
	}
	d := &doctor{Client: p.Client, deployment: &appsv1.Deployment{ObjectMeta: p.named("controller")}}
	want := func(when, status string) {
		check := &Check{}
		d.checkPlacement(p.Context(), check)
		if check.status() != status {
			p.Errorf("%s, the check is %+v, want %s", when, check, status)
		}
	}

	addNode("first")
	moved := p.addReplica("a", "first")
	p.addReplica("b", "first")
	p.patchStatus(d.deployment, `{"status": {"readyReplicas": 2}}`)
	want("on a single node", "ok")

	second := addNode("second")
	for change, status := range map[string]string{
		`{"spec": {"unschedulable": true}}`:                                    "ok",
		`{"metadata": {"labels": {"pool": "batch"}}}`:                          "ok",
		`{"spec": {"taints": [{"key": "gpu", "effect": "NoSchedule"}]}}`:       "ok",
		`{"spec": {"taints": [{"key": "tolerated", "effect": "NoSchedule"}]}}`: "warning",
	} {
		fixture.Must(p, p.patch(second, change))
		want("with "+change, status)
		fixture.Must(p, p.patch(second, healthyNode))
	}
	p.patchStatus(second, fmt.Sprintf(readiness, corev1.ConditionUnknown))
	want("if the other node is lost", "ok")
	p.patchStatus(second, fmt.Sprintf(readiness, corev1.ConditionTrue))

	p.patchStatus(d.deployment, `{"status": {"readyReplicas": 1}}`)
	want("with one ready replica", "ok")
	p.patchStatus(d.deployment, `{"status": {"readyReplicas": 2}}`)

	d.Client = p.podReader()
	want("without permission to read nodes", "ok")

	p.shows("ReplicasShareNode (warning)", remedy.MoveReplica.Text(p.namespace, moved.Name), "Problems: 0.")
	p.follow(remedy.MoveReplica, func() error {
		p.addReplica("c", "second")
		return p.Delete(p.Context(), moved)
	})
}

func (p brokenCluster) patchStatus(o client.Object, body string) {
	p.Helper()
	fixture.Must(p, p.Status().Patch(p.Context(), o, client.RawPatch(types.MergePatchType, []byte(body))))
}

// addReplica creates a running pod of the controller.
func (p brokenCluster) addReplica(name, node string) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: p.named(name), Spec: corev1.PodSpec{
		NodeName:     node,
		NodeSelector: map[string]string{"pool": "system"},
		Tolerations:  []corev1.Toleration{{Key: "tolerated", Operator: corev1.TolerationOpExists}},
		Containers:   []corev1.Container{{Name: "manager", Image: "example.com/distlock"}},
	}}
	pod.Labels = ControllerLabels
	fixture.Must(p, p.Create(p.Context(), pod))
	p.patchStatus(pod, `{"status": {"phase": "Running"}}`)
	return pod
}

// podReader returns a client that may only list the namespace's pods.
func (p brokenCluster) podReader() client.Client {
	const name = "pod-reader"
	fixture.Must(p, p.Create(p.Context(), &rbacv1.Role{
		ObjectMeta: p.named(name),
		Rules:      []rbacv1.PolicyRule{{APIGroups: []string{""}, Resources: []string{"pods"}, Verbs: []string{"list"}}},
	}))
	fixture.Must(p, p.Create(p.Context(), &rbacv1.RoleBinding{
		ObjectMeta: p.named(name),
		RoleRef:    rbacv1.RoleRef{Kind: "Role", Name: name},
		Subjects:   []rbacv1.Subject{{Kind: "User", Name: name}},
	}))
	config := rest.CopyConfig(p.config)
	config.Impersonate.UserName = name
	reader, err := client.New(config, client.Options{Scheme: env.Scheme()})
	fixture.Must(p, err)
	fixture.Until(p.T, "the Role is in effect", func() bool {
		return reader.List(p.Context(), &corev1.PodList{}, client.InNamespace(p.namespace)) == nil
	})
	return reader
}
