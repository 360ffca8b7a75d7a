package fence_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

const (
	noToken = "null"
	takesIt = "set the annotation to the fencing token"
	isStale = "stale fencing token 6, the object has seen 7"
)

// patch is a merge patch of annotations that names no version, as kubectl patch
// sends it. Token is JSON.
func (c configMap) patch(t *testing.T, token string) error {
	t.Helper()
	by := strings.Trim(token, `"`)
	body := fmt.Sprintf(`{"metadata":{"annotations":{%q:%s}},"data":{"by":%q}}`, v1alpha1.FenceAnnotation, token, by)
	_, err := c.Patch(t.Context(), objectName, types.MergePatchType, []byte(body), metav1.PatchOptions{})
	return err
}

// expect fails the test unless err contains want, or is nil if want is empty.
func expect(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" && err != nil {
		t.Errorf("rejected: %v", err)
	}
	if want != "" && (!apierrors.IsForbidden(err) || !strings.Contains(err.Error(), want)) {
		t.Errorf("got %v, want a rejection with %q", err, want)
	}
}

// The API server rejects a lower token.
func TestPolicy_LowerToken(t *testing.T) {
	c := newConfigMap(t, true)
	for _, row := range []struct{ token, want, bears string }{
		{noToken, "", ""}, // none before and after
		{`"7"`, "", "7"},
		{`"7"`, "", "7"},
		{`"6"`, isStale, "7"},
		{noToken, takesIt, "7"},
		{`""`, `"" is not a fencing token`, "7"},
		{`"0"`, `"0" is not a fencing token`, "7"},
		{`"-8"`, `"-8" is not a fencing token`, "7"},
		{`"08"`, `"08" is not a fencing token`, "7"},
		{`"8x"`, `"8x" is not a fencing token`, "7"},
		{`"9223372036854774785"`, `"9223372036854774785" is not a fencing token: must be from 1 to 9223372036854774784`, "7"},
		{`"9223372036854775808"`, `"9223372036854775808" is not a fencing token`, "7"}, // no integer to CEL
		{`"99999999999999999999"`, "is not a fencing token", "7"},
		{`"10"`, "", "10"}, // as numbers, not as text
		{`"9"`, "stale fencing token 9, the object has seen 10", "10"},
		// Marks of 16, 17 and 19 digits.
		{`"9007199254740991"`, "", "9007199254740991"},
		{`"9007199254740990"`, "stale fencing token 9007199254740990", "9007199254740991"},
		{`"90071992547409930"`, "", "90071992547409930"},
		{`"9007199254740991"`, "stale fencing token 9007199254740991", "90071992547409930"},
		{`"1766000000000000001"`, "", "1766000000000000001"},
		{`"1766000000000000000"`, "stale fencing token 1766000000000000000", "1766000000000000001"}, // the same as a double
		{`"7"`, "stale fencing token 7", "1766000000000000001"},
		{`"1766000000000000002"`, "", "1766000000000000002"},
		{`"9223372036854774784"`, "", "9223372036854774784"},
		{`"9223372036854774783"`, "stale fencing token 9223372036854774783", "9223372036854774784"},
	} {
		expect(t, c.patch(t, row.token), row.want)
		c.wantToken(t, row.bears)
	}
}

// The API server rejects removing the label and the token together.
func TestPolicy_LabelAndTokenRemoved(t *testing.T) {
	c := newConfigMap(t, true)
	expect(t, c.patch(t, `"7"`), "")

	object := c.read(t)
	object.Labels, object.Annotations, object.ResourceVersion = nil, nil, "" // an unconditional write of a manifest
	_, err := c.Update(t.Context(), object, metav1.UpdateOptions{})
	expect(t, err, takesIt)
	object.Annotations = map[string]string{v1alpha1.FenceAnnotation: "6"}
	_, err = c.Update(t.Context(), object, metav1.UpdateOptions{})
	expect(t, err, isStale)

	// How to repair it.
	object.Annotations[v1alpha1.FenceAnnotation] = "7"
	_, err = c.Update(t.Context(), object, metav1.UpdateOptions{})
	expect(t, err, "")
	expect(t, c.patch(t, `"1"`), "")
}

// The policy does not affect other objects.
func TestPolicy_OtherObjects(t *testing.T) {
	c := newConfigMap(t, false)
	for _, token := range []string{`"7"`, `"6"`, `"x"`, noToken} {
		expect(t, c.patch(t, token), "")
	}
}

// A fenced object can be created with or without a token.
func TestPolicy_CreateWithOrWithoutToken(t *testing.T) {
	ns := testEnv.Namespace(t)
	for token, want := range map[string]string{"": "", "7": "", "seven": `"seven" is not a fencing token`} {
		object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{
			Namespace: ns, GenerateName: "created-", Labels: map[string]string{v1alpha1.FencedLabel: "true"},
		}}
		if token != "" {
			object.Annotations = map[string]string{v1alpha1.FenceAnnotation: token}
		}
		expect(t, testEnv.Client().Create(t.Context(), object), want)
	}
}

// An invalid token predates the policy. Writes that leave it unchanged are admitted, but no new token can be compared
// with it until it is repaired.
func TestPolicy_InvalidStoredToken(t *testing.T) {
	const unreadable = "stale tokens cannot be detected"
	for _, mark := range []string{"seven", "", "08", "9223372036854775808", "17660000000000000001"} {
		c := newConfigMap(t, false)
		expect(t, c.patch(t, strconv.Quote(mark)), "")
		c.fence(t, true)
		expect(t, c.patch(t, `"eight"`), `"eight" is not a fencing token`)
		expect(t, c.patch(t, noToken), takesIt)
		expect(t, c.patch(t, `"7"`), unreadable)
		expect(t, c.patch(t, `"9223372036854774784"`), unreadable)
		expect(t, c.patch(t, strconv.Quote(mark)), "")

		c.fence(t, false)
		expect(t, c.patch(t, `"7"`), "")
		c.fence(t, true)
		expect(t, c.patch(t, `"6"`), isStale)
	}
}

// fence puts the label on the object, or takes it off.
func (c configMap) fence(t *testing.T, fenced bool) {
	t.Helper()
	object := c.read(t)
	object.Labels = map[string]string{v1alpha1.FencedLabel: strconv.FormatBool(fenced)}
	_, err := c.Update(t.Context(), object, metav1.UpdateOptions{})
	expect(t, err, "")
}

// Controllers write status and metadata of objects without a thought for tokens.
func TestPolicy_TokenUnchanged(t *testing.T) {
	ns := testEnv.Namespace(t)
	labels := map[string]string{"app": "fenced", v1alpha1.FencedLabel: "true"}
	deployment := &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: ns, Name: "fenced", Labels: labels, Annotations: map[string]string{v1alpha1.FenceAnnotation: "7"},
		},
		Spec: appsv1.DeploymentSpec{
			Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "example.com/main"}}},
			},
		},
	}
	expect(t, testEnv.Client().Create(t.Context(), deployment), "")
	deployment.Status.ObservedGeneration = deployment.Generation
	expect(t, testEnv.Client().Status().Update(t.Context(), deployment), "")
	lower := client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"annotations":{"fence.distlock.dev/token":"6"}}}`))
	expect(t, testEnv.Client().Patch(t.Context(), deployment.DeepCopy(), lower), isStale)
	expect(t, testEnv.Client().Status().Patch(t.Context(), deployment.DeepCopy(), lower), isStale)
	expect(t, testEnv.Client().Delete(t.Context(), deployment), "") // a limit, and documented
}

// Tokens only increase, in any order of patches.
func TestPolicy_RandomOrder(t *testing.T) {
	c := newConfigMap(t, true)
	inAnyOrder(t, c, func(token int64) error { return c.patch(t, fmt.Sprintf("%q", fmt.Sprint(token))) }, apierrors.IsForbidden)
}

// The policy is not part of the default installation.
func TestPolicy_NotInstalledByDefault(t *testing.T) {
	suite.NeedControlPlane(t)
	out, err := testEnv.Kubectl(t.Context(), "kustomize", env.Root(t)+"/config/default")
	if err != nil || !strings.Contains(string(out), "distlock-guard-locks") || strings.Contains(string(out), "distlock-fence") {
		t.Errorf("config/default: %v, %d bytes", err, len(out))
	}
}

// The commands on the fencing page behave as documented.
func TestPolicy_DocumentedCommands(t *testing.T) {
	ns := testEnv.Namespace(t)
	root := env.Root(t)
	testEnv.Shell(t, root, ns, env.Commands(t, "docs/locks/fencing.md", "install"))
	testEnv.Shell(t, root, ns, "kubectl apply -f config/samples/fenced.yaml")
	write := "total=100 DISTLOCK_FENCING_TOKEN=%s\n" + env.Commands(t, "docs/locks/fencing.md", "patch")
	testEnv.Shell(t, root, ns, fmt.Sprintf(write, "7"))
	out, err := testEnv.TryShell(t.Context(), t, root, ns, fmt.Sprintf(write, "6"))
	if err == nil || !strings.Contains(out, isStale) {
		t.Errorf("token 6: %v\n%s", err, out)
	}
	testEnv.Shell(t, root, ns, "kubectl apply -f config/samples/fenced.yaml") // leaves token and data as they are
	got := testEnv.Shell(t, root, ns, `kubectl get configmap report -o jsonpath='{.metadata.annotations.fence\.distlock\.dev/token} {.data.total}'`)
	if got != "7 100" {
		t.Errorf("the object has %q", got)
	}
}

// The limit that Stamp and docs/locks/fencing.md name, and the way around it.
func TestPolicy_CustomResourceStatus(t *testing.T) {
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{
		Namespace: testEnv.Namespace(t), Name: "fenced",
		Labels: map[string]string{v1alpha1.FencedLabel: "true"}, Annotations: map[string]string{v1alpha1.FenceAnnotation: "7"},
	}}
	c := testEnv.Client()
	expect(t, c.Create(t.Context(), l), "")
	stale := l.DeepCopy()
	stale.Annotations[v1alpha1.FenceAnnotation] = "6"
	expect(t, c.Status().Update(t.Context(), stale), "") // token 6 was never stored
	expect(t, c.Get(t.Context(), client.ObjectKeyFromObject(l), l), "")
	paused := l.DeepCopy()
	expect(t, fence.Stamp(paused, 7), "")
	expect(t, c.Update(t.Context(), paused), "")
	expect(t, c.Get(t.Context(), client.ObjectKeyFromObject(l), l), "")
	expect(t, fence.Stamp(l, 8), "")
	expect(t, c.Update(t.Context(), l), "")
	if err := c.Status().Update(t.Context(), paused); !apierrors.IsConflict(err) {
		t.Errorf("after its successor has written it got %v", err)
	}
}
