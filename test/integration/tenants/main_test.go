// Package tenants tests that namespaces are isolated from each other, and the namespace scope. Tenants have the role
// edit, pods run as processes, and each test starts the controller that it needs, so the tests are sequential.
package tenants

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/plugintest"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var testEnv *env.Env

func TestMain(m *testing.M) {
	fixture.Timeout = time.Minute // a longer wait means that another tenant has stalled the controller
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) error { testEnv = e; return nil }, env.Pods))
}

// useOwnCluster replaces testEnv for a test that leaves many objects behind.
func useOwnCluster(t *testing.T, options ...func(*cluster.Options)) {
	t.Helper()
	shared := testEnv
	testEnv = env.New(t, append(options, env.Pods)...)
	t.Cleanup(func() { testEnv = shared })
}

// startController runs the controller until it is stopped or the test ends.
func startController(t *testing.T, flags ...string) *faults.Replica {
	t.Helper()
	return faults.StartReplica(t, testEnv.Cluster, faults.ReplicaOptions{Flags: append(flags, env.WithoutWebhook, "--leader-elect=false")})
}

func gauge(t *testing.T, r *faults.Replica, series string) (value float64, found bool) {
	t.Helper()
	all, _ := r.Gauges(t.Context()) // a replica that is starting has none
	value, found = all[series]
	return value, found
}

// tenant is a user with the role edit in a namespace of their own.
type tenant struct {
	client.Client
	t         *testing.T
	namespace string
	dir       string
}

func newTenant(t *testing.T) *tenant {
	t.Helper()
	ns := testEnv.Namespace(t)
	fixture.Must(t, testEnv.Client().Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "tenant"},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "edit"}, Subjects: []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: ns}},
	}))
	config := testEnv.Config()
	config.Impersonate.UserName, config.QPS, config.WarningHandler = ns, -1, rest.NoWarnings{}
	c, err := client.New(config, client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	u := &tenant{Client: client.NewNamespacedClient(c, ns), t: t, namespace: ns, dir: t.TempDir()}
	fixture.Until(t, "the tenant has its role", func() bool {
		return u.Create(t.Context(), newLock("probe", v1alpha1.DistLockSpec{}), client.DryRunAll) == nil
	})
	return u
}

func newLock(name string, spec v1alpha1.DistLockSpec) *v1alpha1.DistLock {
	return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec}
}

func newClaim(name, lock string) *v1alpha1.LockClaim {
	return &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.LockClaimSpec{LockName: lock}}
}

// newJob returns a Job that runs until finish is called with its name.
func (u *tenant) newJob(name, lock string) *batchv1.Job {
	job := fixture.Job("", name, lock, "sh", "-c", fmt.Sprintf("until [ -e '%s/%s' ]; do sleep 0.1; done", u.dir, name))
	job.Spec.Template.Spec.TerminationGracePeriodSeconds = new(int64(1))
	return job
}

func (u *tenant) finish(name string) {
	u.t.Helper()
	fixture.Must(u.t, os.WriteFile(filepath.Join(u.dir, name), nil, 0o600))
}

func (u *tenant) create(objects ...client.Object) {
	u.t.Helper()
	for _, o := range objects {
		fixture.Must(u.t, u.Create(u.t.Context(), o))
	}
}

func (u *tenant) createMany(n int, object func(i int) client.Object) error {
	var group errgroup.Group
	group.SetLimit(8)
	for i := range n {
		group.Go(func() error { return u.Create(u.t.Context(), object(i)) })
	}
	return group.Wait()
}

func (u *tenant) refresh(o client.Object) {
	u.t.Helper()
	reflect.ValueOf(o).Elem().FieldByName("Status").SetZero()
	fixture.Must(u.t, u.Get(u.t.Context(), client.ObjectKeyFromObject(o), o))
}

// await polls an object until it matches.
func (u *tenant) await(o client.Object, what string, done func() bool) {
	u.t.Helper()
	fixture.Until(u.t, o.GetName()+" "+what, func() bool { u.refresh(o); return done() })
}

func (u *tenant) awaitRunning(job *batchv1.Job) {
	u.t.Helper()
	u.await(job, "is running", func() bool { return job.Status.Ready != nil && *job.Status.Ready > 0 })
}

func (u *tenant) awaitGranted(c *v1alpha1.LockClaim) {
	u.t.Helper()
	u.await(c, "is granted", func() bool { return meta.IsStatusConditionTrue(c.Status.Conditions, v1alpha1.GrantedCondition) })
}

func (u *tenant) writeStatus(l *v1alpha1.DistLock, format string, args ...any) error {
	return u.Status().Patch(u.t.Context(), l, client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"status": `+format+`}`, args...)))
}

// roundTrip returns when the controller has served a new request in the namespace.
func (u *tenant) roundTrip() {
	u.t.Helper()
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{GenerateName: "round-trip-"}}
	u.create(l)
	c := newClaim(l.Name, l.Name)
	u.create(c)
	u.awaitGranted(c)
}

func runDoctor(t *testing.T, namespace string) string {
	t.Helper()
	return plugintest.Doctor(t.Context(), testEnv.Client(), plugintest.DoctorOptions{Namespace: namespace}).String()
}
