package fleet_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/transport"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fleet"
	"github.com/distlock-dev/distlock/lock"
)

// application is a pod in the cluster east. Every cluster has its namespace, its service account, and the locks a and b.
type application struct {
	t   *testing.T
	ns  string
	pod *corev1.Pod
}

// newApplication makes all later clients of the test appear to run in the pod.
func newApplication(t *testing.T) *application {
	t.Helper()
	ns := strings.ToLower(strings.NewReplacer("/", "-", "_", "-").Replace(t.Name()))
	meta := metav1.ObjectMeta{Namespace: ns, Name: "app"}
	for _, c := range []*fleet.Cluster{all.Hub, east, west} {
		fixture.Must(t, c.Client.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: ns}}))
		in := fixture.In(t, c.Client, ns)
		in.Create(&corev1.ServiceAccount{ObjectMeta: meta})
		in.Create(&rbacv1.RoleBinding{
			ObjectMeta: meta,
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "distlock-holder-role"},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: ns, Name: meta.Name}},
		})
		in.CreateLock("a")
		in.CreateLock("b")
		// The garbage collector needs some time to notice new CRDs.
		fixture.AwaitGone(t, c.Client, in.CreateClaim("orphan", "b", func(claim *v1alpha1.LockClaim) {
			claim.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: "gone", UID: "gone"}}
		}))
	}
	pod := &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{
		ServiceAccountName: meta.Name, SchedulerName: "none", Containers: []corev1.Container{{Name: "main", Image: "example.com/app"}},
	}}
	fixture.Must(t, east.Client.Create(t.Context(), pod))
	t.Setenv("POD_NAMESPACE", ns)
	t.Setenv("POD_NAME", pod.Name)
	t.Setenv("POD_UID", string(pod.UID))
	return &application{t: t, ns: ns, pod: pod}
}

// account returns the credentials of the service account in a cluster. In east, they are the pod's own.
func (a *application) account(c *fleet.Cluster) *rest.Config {
	a.t.Helper()
	request := &authenticationv1.TokenRequest{}
	if c == east {
		request.Spec.BoundObjectRef = &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: a.pod.Name, UID: a.pod.UID}
	}
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: a.ns, Name: "app"}}
	fixture.Must(a.t, c.Client.SubResource("token").Create(a.t.Context(), account, request))
	config := rest.AnonymousClientConfig(c.Config())
	config.BearerToken = request.Status.Token
	reader, err := client.New(config, client.Options{Scheme: env.Scheme()})
	fixture.Must(a.t, err)
	fixture.Must(a.t, fixture.Retry(a.t.Context(), func(ctx context.Context) error {
		return reader.List(ctx, &v1alpha1.LockClaimList{}, client.InNamespace(a.ns))
	}))
	return config
}

// claimCounter counts the claims that a client creates.
type claimCounter struct {
	next    http.RoundTripper
	created *atomic.Int32
}

func (c claimCounter) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodPost && strings.HasSuffix(req.URL.Path, "/lockclaims") {
		c.created.Add(1)
	}
	return c.next.RoundTrip(req)
}

func (a *application) connect(config *rest.Config) (_ *lock.Client, claims *atomic.Int32) {
	a.t.Helper()
	claims = &atomic.Int32{}
	config = rest.CopyConfig(config)
	config.WrapTransport = transport.Wrappers(config.WrapTransport, func(next http.RoundTripper) http.RoundTripper { return claimCounter{next: next, created: claims} })
	locks, err := lock.NewClient(config)
	fixture.Must(a.t, err)
	a.t.Cleanup(func() { fixture.Must(a.t, locks.Close(context.WithoutCancel(a.t.Context()))) })
	return locks, claims
}

// block holds the lock a in a cluster until the result is called.
func (a *application) block(c *fleet.Cluster) (release func()) {
	a.t.Helper()
	in := fixture.In(a.t, c.Client, a.ns)
	claim := in.CreateClaim("first", "a")
	in.AwaitClaim(claim.Name, v1alpha1.ReasonGranted)
	return func() { fixture.Must(a.t, c.Client.Delete(a.t.Context(), claim)) }
}

// awaitClaim waits for a claim of the pod, other than the one with the given name.
func (a *application) awaitClaim(c *fleet.Cluster, owned bool, other string) *v1alpha1.LockClaim {
	a.t.Helper()
	return fixture.AwaitAny(a.t, c.Client, a.ns, "a claim of the pod", func(claim *v1alpha1.LockClaim) bool {
		return strings.HasSuffix(claim.Name, string(a.pod.UID)) && claim.Name != other && (len(claim.OwnerReferences) == 1) == owned
	})
}

func inBackground(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return result
}

func noWork[H any](context.Context, H) error { return nil }

// The hub's garbage collector cannot find a member's pod. The client loses one claim to learn that, and keeps the others.
func TestPodInOtherCluster_KeepsItsClaims(t *testing.T) {
	a := newApplication(t)
	locks, claims := a.connect(a.account(all.Hub))
	release := a.block(all.Hub)
	done := inBackground(func() error { return locks.Do(t.Context(), "a", noWork) })
	claim := a.awaitClaim(all.Hub, false, "")
	fixture.In(t, all.Hub.Client, a.ns).AwaitLock("a", "queued", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Queue) == 1 && l.Status.Queue[0].Ref.UID == claim.UID
	})
	release()
	fixture.Must(t, <-done)
	fixture.Must(t, locks.DoAll(t.Context(), []string{"a", "b"}, noWork, lock.Wait(fixture.Timeout)))
	if n := claims.Load(); n != 3 {
		t.Errorf("two requests created %d claims, want 3", n)
	}

	fresh, _ := a.connect(a.account(all.Hub)) // as kubectl distlock run
	fixture.Must(t, fresh.DoAll(t.Context(), []string{"a", "b"}, noWork, lock.Wait(fixture.Timeout)))
}

// A quorum lock decides for each cluster whether the pod owns the claim.
func TestPodInOtherCluster_Quorum(t *testing.T) {
	a := newApplication(t)
	var clients []*lock.Client
	var releases []func()
	for _, c := range []*fleet.Cluster{all.Hub, east, west} {
		locks, _ := a.connect(a.account(c))
		clients = append(clients, locks)
		releases = append(releases, a.block(c))
	}
	q, err := lock.NewQuorum(clients...)
	fixture.Must(t, err)
	done := inBackground(func() error { return q.Do(t.Context(), "a", noWork) })
	a.awaitClaim(all.Hub, false, "")
	for _, release := range releases {
		release()
	}
	fixture.Must(t, <-done)
}

// The client reaches its own cluster at an address that the kubelet has not named. Its pod stays the owner, even after
// an administrator has deleted a claim.
func TestPodInOwnCluster_StaysOwner(t *testing.T) {
	a := newApplication(t)
	for name, config := range map[string]*rest.Config{"the pod's token": a.account(east), "other credentials": east.Config()} {
		t.Log(name)
		locks, _ := a.connect(config)
		release := a.block(east)
		done := inBackground(func() error { return locks.Do(t.Context(), "a", noWork) })
		first := a.awaitClaim(east, true, "")
		fixture.Must(t, east.Client.Delete(t.Context(), first))
		second := a.awaitClaim(east, true, first.Name)
		release()
		fixture.Must(t, <-done)
		fixture.AwaitGone(t, east.Client, second)
	}
}
