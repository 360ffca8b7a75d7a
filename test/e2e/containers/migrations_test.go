package containers

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Under restricted Pod Security, each pod migrates in its init container, and then starts.
func TestMigrations_InitContainer(t *testing.T) {
	r := newReader(t, "services/migrations.md")
	r.followPage()
}

// Under restricted Pod Security, pods start once their migration is recorded, also after its Job is deleted.
func TestMigrations_Walkthrough(t *testing.T) {
	r := newReader(t, "services/migration-job.md")
	// The nodes have only one working image. TestMigrations_AfterFirstRelease changes the image.
	r.page = strings.Replace(r.page, "s/shop:1/shop:2/; ", "", 1)
	r.followPage()
}

// After a failed migration, the new release's pod keeps waiting, and an evicted pod of the old release is replaced.
func TestMigrations_FailedMigration(t *testing.T) {
	r := newReader(t, "services/migration-job.md")
	r.must(applyOneReplica + "\nkubectl distlock run migrations --once schema-42 -- true" + awaitRollout)
	old := r.awaitPod("ready", isReady)
	r.must("sed -i.old s/schema-42/schema-43/ shop.yaml migrate.yaml\n" + applyOneReplica)
	isWaiting := func(p *corev1.Pod) bool {
		init := p.Status.InitContainerStatuses
		return len(init) > 0 && init[0].State.Running != nil && slices.Contains(p.Spec.InitContainers[0].Command, "--done=schema-43")
	}
	next := r.awaitPod("waiting", isWaiting)
	r.must("sed 's|" + imageShop + "|" + imageBrokenShop + `|; s|backoffLimit: 2|backoffLimit: 0|' migrate.yaml | kubectl apply -f -
		kubectl wait -f migrate.yaml --for=condition=Failed --timeout=5m
		kubectl delete -f migrate.yaml --cascade=foreground`)

	r.evict(old)
	r.awaitPod("replaced", func(p *corev1.Pod) bool { return p.UID != old.UID && isReady(p) })
	fixture.Must(t, c.Get(t.Context(), client.ObjectKeyFromObject(next), next))
	if !isWaiting(next) {
		t.Fatalf("the new pod has stopped waiting: %s", text(next.Status))
	}
	r.must("kubectl apply -f migrate.yaml" + awaitRollout)
}
