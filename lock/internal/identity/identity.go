// Package identity names the process in holds and claims.
package identity

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
)

// A client detects its identity once, when it is created, and derives from it the names of its holds and claims. The
// names show users who holds a lock. In a pod, they also have the pod's UID, by which the hold ownership policies
// recognize the pod's own holds. The reference to the pod lets the controller end a hold that has waiters once the
// kubelet reports that the pod has terminated, instead of when its lease expires (rule: no orphans).

// serviceAccountDir has a pod's namespace and token.
const serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// Variables that the downward API may set, for pods without a service account token.
const (
	envNamespace = "POD_NAMESPACE"
	envPodName   = "POD_NAME"
	envPodUID    = "POD_UID"
)

// Identity describes this process.
type Identity struct {
	Namespace string // empty outside a pod
	pod       string
	uid       types.UID
	name      string // the pod, or the user and host
	server    string // the URL of the pod's own API server, if it is known
}

// Detect reads the downward API variables and the service account token.
func Detect() Identity { return detect(serviceAccountDir, os.Getenv) }

func detect(dir string, getenv func(string) string) Identity {
	id := Identity{Namespace: getenv(envNamespace), pod: getenv(envPodName), uid: types.UID(getenv(envPodUID))}
	if host := getenv("KUBERNETES_SERVICE_HOST"); host != "" {
		id.server = "https://" + net.JoinHostPort(host, getenv("KUBERNETES_SERVICE_PORT"))
	}
	if id.Namespace == "" || id.pod == "" || id.uid == "" {
		token, _ := os.ReadFile(filepath.Join(dir, "token"))
		id.readToken(string(token))
	}
	if id.Namespace == "" {
		mounted, _ := os.ReadFile(filepath.Join(dir, "namespace"))
		id.Namespace = strings.TrimSpace(string(mounted))
	}
	if id.pod == "" || id.uid == "" {
		id.pod = ""
		id.uid = ""
		id.name = "client/" + attribution.UserAndHost()
		return id
	}
	id.name = fmt.Sprintf("pod/%s/%s", id.pod, id.uid)
	return id
}

// readToken extracts the pod from the process's own service account token. No other party relies on
// the result, so the signature is not verified.
func (id *Identity) readToken(token string) {
	parts := strings.Split(strings.TrimSpace(token), ".")
	if len(parts) != 3 {
		return
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return
	}
	var claims struct {
		Kubernetes struct {
			Namespace string `json:"namespace"`
			Pod       struct {
				Name string    `json:"name"`
				UID  types.UID `json:"uid"`
			} `json:"pod"`
		} `json:"kubernetes.io"`
	}
	if json.Unmarshal(payload, &claims) != nil || claims.Kubernetes.Pod.Name == "" {
		return
	}
	id.Namespace = claims.Kubernetes.Namespace
	id.pod = claims.Kubernetes.Pod.Name
	id.uid = claims.Kubernetes.Pod.UID
}

// Label returns the pod, or else the user and host, as a DNS label.
func (id Identity) Label() string {
	if id.pod != "" {
		return attribution.Label(id.pod)
	}
	return attribution.ClientLabel(strings.TrimPrefix(id.name, "client/"))
}

// NewOwner returns a unique name of at most 320 characters for one acquisition.
func (id Identity) NewOwner() string { return fmt.Sprintf("%.280s/%s", id.name, uuid.NewUUID()) }

// PodIn returns the process's pod if it is in the given namespace, and otherwise nil.
func (id Identity) PodIn(namespace string) *v1alpha1.ObjectRef {
	if id.uid == "" || id.Namespace != namespace {
		return nil
	}
	return &v1alpha1.ObjectRef{APIVersion: "v1", Kind: "Pod", Name: id.pod, UID: id.uid}
}

// IsOwnServer reports whether an API server has the address that the kubelet has given to the pod. Any other address can
// lead to the same cluster too.
func (id Identity) IsOwnServer(address string) bool { return id.server != "" && address == id.server }

// NewClaimName returns a unique name of at most 253 characters. It includes the Label, because
// users see it as the holder's name. The hold ownership policies require it to end with the pod's UID.
func (id Identity) NewClaimName(lock string) string {
	unique := string(uuid.NewUUID())
	if id.uid != "" {
		unique = unique[24:] + "-" + string(id.uid)
	}
	return strings.TrimRight(fmt.Sprintf("%.130s", strings.ReplaceAll(lock, ",", "-")), "-.") + attribution.ClaimantSeparator + id.Label() + "-" + unique
}

// NewClientID returns a unique value for status.lastClient. The hold ownership policies require it to
// begin with the pod's UID.
func (id Identity) NewClientID() string { return fmt.Sprintf("%.55s%.8s", id.uid, uuid.NewUUID()) }
