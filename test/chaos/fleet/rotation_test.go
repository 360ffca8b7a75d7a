package fleet_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fleet"
)

const (
	multiClusterPage = "docs/locks/multi-cluster.md"
	securityPage     = "docs/operations/security.md"
)

// The documented rotation revokes a member's token for good. The member's holder keeps its lock and its pod, and its
// waiter runs afterwards. The documented cleanup repairs what the old token could change.
func TestHub_RotateCredentials_Weekly(t *testing.T) {
	// not parallel: it replaces a member's credentials
	files := t.TempDir()
	run := func(commands string) {
		t.Helper()
		shell(t, "PATH='"+filepath.Dir(env.BuildPlugin(t))+"':$PATH\ncd '"+files+"'\n"+commands)
	}
	t.Cleanup(func() { fixture.Must(t, all.Connect(context.WithoutCancel(t.Context()), east)) })
	run(`kubectl label namespace east --context main --overwrite ` + v1alpha1.MemberLabel + `=true
		kubectl distlock fleet join east --context main >main
		kubectl create secret generic distlock-hubs -n distlock-system --from-file=main --context east`)
	old := mountHubSecret(t)
	ns, dir := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{}), t.TempDir()
	jobIn(t, east, ns, "holder", work(dir, "holder"))
	holder := untilJob(t, east, ns, "holder", runs)
	for i, c := range []*fleet.Cluster{west, east} {
		jobIn(t, c, ns, "waiter", work(dir, c.Name))
		fixture.In(t, all.Hub.Client, ns).AwaitLock("ledger", "waited for", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == i+1 })
	}
	fixture.Must(t, readMemberLease(t, old))

	run(env.Commands(t, multiClusterPage, "rotate"))
	fixture.Until(t, "the hub rejects the old token", func() bool { return apierrors.IsUnauthorized(readMemberLease(t, old)) })
	fixture.AwaitEvent(t, east.Client, ns, "HubUnavailable", "")
	leftover := leaveChangesAtHub(t, ns)
	run(env.Commands(t, multiClusterPage, "replace"))
	fixture.Must(t, readMemberLease(t, mountHubSecret(t)))
	run(env.Commands(t, securityPage, "leftovers"))
	deleteForeignClaims(t, ns)
	fixture.AwaitGone(t, all.Hub.Client, leftover)

	fixture.Must(t, all.Hub.Install(t.Context(), env.Root(t)))
	run("kubectl distlock fleet join east --context main >main")
	if err := readMemberLease(t, old); !apierrors.IsUnauthorized(err) {
		t.Errorf("after another installation and join, the old token gets the error %v", err)
	}

	if now := untilJob(t, east, ns, "holder", runs); now.Generation != holder.Generation {
		t.Errorf("the holder was interrupted: %+v", now)
	}
	previous := int64(0)
	for _, next := range []struct {
		cluster   *fleet.Cluster
		job, work string
	}{
		{cluster: east, job: "holder", work: "holder"},
		{cluster: west, job: "waiter", work: west.Name},
		{cluster: east, job: "waiter", work: east.Name},
	} {
		finish(t, dir, next.work)
		job := untilJob(t, next.cluster, ns, next.job, fixture.Finished)
		if !fixture.Complete(job) || fixture.Token(job) <= previous {
			t.Errorf("%s in %s has overlapped, or has the token %d after %d: %+v", job.Name, next.cluster.Name, fixture.Token(job), previous, job.Status)
		}
		previous = fixture.Token(job)
	}
	awaitCleanup(t, ns)
}

// mountHubSecret copies the kubeconfig from east's Secret to its controller, as a kubelet does. It returns a client
// with that kubeconfig.
func mountHubSecret(t *testing.T) kubernetes.Interface {
	t.Helper()
	secret := &corev1.Secret{}
	fixture.Must(t, east.Client.Get(t.Context(), client.ObjectKey{Namespace: v1alpha1.ControllerNamespace, Name: "distlock-hubs"}, secret))
	kubeconfig := secret.Data[fleet.HubName]
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	fixture.Must(t, err)
	fixture.Must(t, os.WriteFile(east.Hub(fleet.HubName), kubeconfig, 0o600))
	member, err := kubernetes.NewForConfig(config)
	fixture.Must(t, err)
	return member
}

// readMemberLease returns nil if the hub lets a client read east's Lease, which need not exist.
func readMemberLease(t *testing.T, member kubernetes.Interface) error {
	t.Helper()
	_, err := member.CoordinationV1().Leases(east.Name).Get(t.Context(), v1alpha1.MemberLease, metav1.GetOptions{})
	return client.IgnoreNotFound(err)
}

// leaveChangesAtHub makes the changes that a member's token allows: another owner of its Lease, and a claim, which it
// returns.
func leaveChangesAtHub(t *testing.T, ns string) *v1alpha1.LockClaim {
	t.Helper()
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: east.Name, Name: v1alpha1.MemberLease}}
	fixture.Must(t, all.Hub.Client.Patch(t.Context(), lease, client.RawPatch(types.MergePatchType, []byte(`{"spec": {"holderIdentity": "another"}}`))))
	return fixture.In(t, all.Hub.Client, east.Name).CreateClaim("leftover", ns+"/ledger")
}

// deleteForeignClaims deletes east's claims for a lock, unless their names end with the UID of one of its Jobs.
func deleteForeignClaims(t *testing.T, ns string) {
	t.Helper()
	var jobs batchv1.JobList
	fixture.Must(t, east.Client.List(t.Context(), &jobs, client.InNamespace(ns)))
	var claims v1alpha1.LockClaimList
	fixture.Must(t, all.Hub.Client.List(t.Context(), &claims, client.InNamespace(east.Name)))
	for _, claim := range claims.Items {
		isGenuine := slices.ContainsFunc(jobs.Items, func(j batchv1.Job) bool { return strings.HasSuffix(claim.Name, string(j.UID)) })
		if claim.Spec.LockName == ns+"/ledger" && !isGenuine {
			fixture.Must(t, all.Hub.Client.Delete(t.Context(), &claim))
		}
	}
}
