package identity

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// inDir is a directory of a service account with a token and a namespace.
func inDir(t *testing.T, claims string) string {
	t.Helper()
	dir := t.TempDir()
	token := "header." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".signature\n"
	for name, text := range map[string]string{"token": token, "namespace": "mounted\n"} {
		fixture.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

// A client in a pod determines which pod it is.
func TestIdentity_DetectsPod(t *testing.T) {
	const bound = `{"kubernetes.io":{"namespace":"reports","pod":{"name":"worker-0","uid":"u-1"}}}`
	downward := map[string]string{envNamespace: "reports", envPodName: "worker-0", envPodUID: "u-1"}
	inPod := Identity{Namespace: "reports", pod: "worker-0", uid: "u-1", name: "pod/worker-0/u-1"}
	for name, c := range map[string]struct {
		dir  string
		env  map[string]string
		want Identity // without a name: that of user and host
	}{
		"by its token":                  {inDir(t, bound), nil, inPod},
		"by the downward API":           {t.TempDir(), downward, inPod},
		"by half of it, and token":      {inDir(t, bound), map[string]string{envPodName: "hostname"}, inPod},
		"by token, without a UID":       {dir: inDir(t, bound), env: map[string]string{envNamespace: "reports", envPodName: "worker-0"}, want: inPod},
		"by token, without a name":      {dir: inDir(t, bound), env: map[string]string{envNamespace: "reports", envPodUID: "u-1"}, want: inPod},
		"by token, without a namespace": {dir: inDir(t, bound), env: map[string]string{envPodName: "worker-0", envPodUID: "u-1"}, want: inPod},
		"not by a UID alone":            {dir: t.TempDir(), env: map[string]string{envPodUID: "u-1"}},
		"not by half of it":             {t.TempDir(), map[string]string{envNamespace: "reports", envPodName: "worker-0"}, Identity{Namespace: "reports"}},
		"not by an old token":           {inDir(t, `{"sub":"system:serviceaccount:reports:default"}`), nil, Identity{Namespace: "mounted"}},
		"not by a broken token":         {inDir(t, `{`), nil, Identity{Namespace: "mounted"}},
		"not outside of a pod":          {t.TempDir(), nil, Identity{}},
	} {
		got := detect(c.dir, func(key string) string { return c.env[key] })
		if c.want.name == "" {
			if !strings.HasPrefix(got.name, "client/") {
				t.Errorf("%s: name %q", name, got.name)
			}
			got.name = ""
		}
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// Owner names are unique and within the length limit.
func TestIdentity_OwnersUniqueAndBounded(t *testing.T) {
	id := Identity{name: "client/" + strings.Repeat("n", 400)}
	a, b := id.NewOwner(), id.NewOwner()
	if a == b || len(a) > 320 {
		t.Errorf("%q and %q", a, b)
	}
	for _, uid := range []types.UID{"", uuid.NewUUID()} {
		name := Identity{pod: strings.Repeat("P.", 120), uid: uid}.NewClaimName(strings.Repeat("l", 129) + "." + strings.Repeat("l", 73))
		if len(validation.IsDNS1123Subdomain(name)) > 0 || !strings.HasSuffix(name, string(uid)) {
			t.Errorf("a claim named %q", name)
		}
	}
}

// Only a lock in the pod's own namespace refers to the pod.
func TestIdentity_PodReferenceOnlyInOwnNamespace(t *testing.T) {
	id := Identity{Namespace: "reports", pod: "worker-0", uid: "u-1"}
	if pod := id.PodIn("reports"); pod == nil || pod.Kind != "Pod" || pod.Name != "worker-0" || pod.UID != "u-1" {
		t.Errorf("got %+v", pod)
	}
	if id.PodIn("elsewhere") != nil || (Identity{Namespace: "reports"}).PodIn("reports") != nil {
		t.Error("a pod is named in a namespace that it is not in")
	}
}

// Only the address from the kubelet proves that an API server is that of the pod's cluster.
func TestIdentity_OwnServer(t *testing.T) {
	variables := map[string]string{"KUBERNETES_SERVICE_HOST": "fd00::1", "KUBERNETES_SERVICE_PORT": "443"}
	inPod := detect(t.TempDir(), func(name string) string { return variables[name] })
	if !inPod.IsOwnServer("https://[fd00::1]:443") || inPod.IsOwnServer("https://hub.example.com") || (Identity{}).IsOwnServer("") {
		t.Errorf("got %+v", inPod)
	}
}

// A token that names no pod does not move the client's locks out of the namespace that POD_NAMESPACE selects.
func TestIdentity_UnboundTokenKeepsNamespace(t *testing.T) {
	variables := map[string]string{envNamespace: "reports"}
	got := detect(inDir(t, `{"kubernetes.io":{"namespace":"other"}}`), func(name string) string { return variables[name] })
	if got.Namespace != "reports" {
		t.Errorf("got the namespace %q, want reports", got.Namespace)
	}
}
