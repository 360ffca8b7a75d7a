package docs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// The sections that have their own tests.
const (
	claimHeading   = "Hold a lock with kubectl"
	backupsHeading = "Limit backups across the cluster"
)

// section returns the text under a level 2 heading.
func section(t *testing.T, page, heading string) string {
	t.Helper()
	_, text, found := strings.Cut(page, "\n## "+heading+"\n")
	if !found {
		t.Fatalf("the page has no section %q", heading)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// wantSession runs the commands of a section's console blocks once, in one shell, and compares their output.
func wantSession(t *testing.T, ns, text string) {
	t.Helper()
	var script, want strings.Builder
	for _, s := range samples(t, text) {
		fmt.Fprintln(&script, s.command)
		fmt.Fprintln(&want, s.output)
	}
	got := shell(t, ns, withPlugin(t, script.String()))
	if !slices.Equal(strings.Fields(got), strings.Fields(want.String())) {
		t.Errorf("the commands print\n%s\nbut the page shows\n%s", got, &want)
	}
}

// With kubectl alone, the README's claim waits, is granted, shows its expiry, is extended, excludes a second user, and expires.
func TestREADME_ClaimExpires(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	text := section(t, read(t, path(t, "README.md")), claimHeading)
	ns := namespace(t, lock, claim)
	in := fixture.In(t, testEnv.Client(), ns)
	in.AwaitClaim("migration", v1alpha1.ReasonGranted)
	create := samples(t, text)[0].command
	submit := func(manifest string) (name string) {
		printed := shell(t, ns, "cat >claim.yaml <<'EOF'\n"+manifest+"\nEOF\n"+create+"\n"+`echo "${claim#*/}"`)
		return strings.TrimSpace(printed)
	}
	first := submit(firstManifest(t, text))
	if waiting := in.AwaitClaim(first, v1alpha1.ReasonWaiting); waiting.Status.EndTime != nil {
		t.Errorf("the time runs while the claim waits: %+v", waiting.Status)
	}
	shell(t, ns, "kubectl delete lockclaim migration")
	wantSamples(t, ns, strings.NewReplacer("$ "+create, "", `"$claim"`, "lockclaim/"+first, "maintenance-x7k2p", first).Replace(text))
	granted := in.AwaitClaim(first, v1alpha1.ReasonGranted).Status
	afterGrant := func(d time.Duration) string { return granted.GrantTime.Add(d).UTC().Format(time.RFC3339) }
	awaitOutput(t, ns, countExpiries+afterGrant(1201*time.Second), "2")

	// The second user's claim expires in real time. The first one's grant is backdated instead.
	second := submit(strings.Replace(firstManifest(t, text), "600", "2", 1))
	in.AwaitClaim(second, v1alpha1.ReasonWaiting)
	apply(t, ns, claim)
	shell(t, ns, "kubectl patch lockclaim "+first+` --subresource=status --type=merge -p '{"status": {"grantTime": "`+afterGrant(-time.Hour)+`"}}'`)
	if last := in.AwaitClaim("migration", v1alpha1.ReasonGranted); last.Status.FencingToken <= granted.FencingToken {
		t.Errorf("token %d follows %d", last.Status.FencingToken, granted.FencingToken)
	}
	awaitOutput(t, ns, "kubectl get lockclaims -o name", "lockclaim.distlock.dev/migration")
	awaitOutput(t, ns, "kubectl get events --field-selector reason=LeaseExpired | grep -c 'LockClaim "+first+".*expired'", "1")
}

// countExpiries is completed by a time, and prints how many locks and claims show it.
const countExpiries = "kubectl get distlocks,lockclaims | grep -c "

// The owner of a claim with a fixed name extends its hold by applying the claim again, or by annotating it.
func TestOptions_ClaimWithFixedName(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	const page = "docs/reference/options.md"
	manifest := firstManifest(t, section(t, read(t, path(t, page)), "A claim with a fixed name"))
	applyClaim := "kubectl apply -f - <<'EOF'\n" + manifest + "\nEOF\n"
	ns := namespace(t, lock)
	shell(t, ns, applyClaim)
	granted := fixture.In(t, testEnv.Client(), ns).AwaitClaim("anna-maintenance", v1alpha1.ReasonGranted).Status
	afterGrant := func(d time.Duration) string { return granted.GrantTime.Add(d).UTC().Format(time.RFC3339) }
	awaitOutput(t, ns, countExpiries+afterGrant(601*time.Second), "2")
	shell(t, ns, strings.Replace(applyClaim, "600", "1200", 1))
	awaitOutput(t, ns, countExpiries+afterGrant(1201*time.Second), "2")
	shell(t, ns, env.Commands(t, page, "extend"))
	awaitOutput(t, ns, countExpiries+afterGrant(3601*time.Second), "2")
}

func TestEnvironments_Pool(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	page := read(t, path(t, "docs/scripts/environments.md"))
	pool := firstManifest(t, page)
	wantSession(t, namespace(t, pool), section(t, page, "Share a pool of preview environments"))
}

// The documented policy puts the backups of a namespace that the lock does not name under its limit.
func TestCrossNamespace_InjectedBackups(t *testing.T) {
	t.Parallel()
	suite.NeedControlPlane(t)
	env.RequireMutatingPolicies(t, testEnv.Cluster)
	testEnv.RunController(t)
	const page = "docs/locks/cross-namespace.md"
	team := namespace(t)
	names := strings.NewReplacer("platform", namespace(t), "billing", team)
	text := names.Replace(section(t, read(t, path(t, page)), backupsHeading))
	apply(t, team, matches(text, "(?s)^```yaml\n(.*?)^```", "$1")...)
	shell(t, team, names.Replace(env.Commands(t, page, "label")))
	backup := func(n int) string {
		return fmt.Sprintf("kubectl create job backup-%d --image=example.com/backup --dry-run=client -o yaml -- sleep 3600 | ", n) +
			"kubectl label --local -f - -o yaml example.com/backup=true | "
	}
	const dryRun = "kubectl create -f - --dry-run=server -o jsonpath="
	awaitOutput(t, team, backup(0)+dryRun+"{.spec.suspend}", "true")
	withOwnLock := backup(0) + "kubectl annotate --local -f - -o yaml distlock.dev/lock=own | "
	awaitOutput(t, team, withOwnLock+dryRun+`'{.metadata.annotations.distlock\.dev/lock}'`, "own")
	for n := 1; n <= 3; n++ {
		shell(t, team, backup(n)+"kubectl create -f -")
		fixture.AwaitEvent(t, testEnv.Client(), team, "", "DistLock", client.MatchingFields{"regarding.name": fmt.Sprint("backup-", n)})
	}
	wantSamples(t, team, text)
}

func TestRecipes_Output(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	page := read(t, path(t, "docs/jobs/recipes.md"))
	for _, heading := range []string{"Limit each tenant and all tenants together", "Run a final step"} {
		text := section(t, page, heading)
		manifest := strings.ReplaceAll(firstManifest(t, text), "- name: main\n", "- name: main\n        command: [sh, -c, sleep 3600]\n")
		ns := namespace(t)
		for object := range strings.SplitSeq(manifest, "---\n") {
			apply(t, ns, object)
			if strings.Contains(object, "\nkind: Job\n") { // the first Job must hold the lock before the next one arrives
				fixture.AwaitEvent(t, testEnv.Client(), ns, "", "Holds DistLock")
			}
		}
		wantSamples(t, ns, text)
	}

	barrier := section(t, page, "Start Jobs together")
	objects := strings.Split(firstManifest(t, barrier), "---\n")
	ns := namespace(t, objects[:2]...)
	fixture.In(t, testEnv.Client(), ns).AwaitClaim("not-yet", v1alpha1.ReasonGranted)
	apply(t, ns, objects[2]+"\n        command: [sh, -c, sleep 3600]")
	followPage(t, ns, barrier)
}

// The documented example runs only the newest deploy and the backup.
func TestSupersede_DocumentedExample(t *testing.T) {
	t.Parallel()
	awaitController(t)
	ns := namespace(t)
	invariants.Enforce(t, testEnv.Client(), ns)
	steps, cleanup, _ := strings.Cut(read(t, path(t, "docs/jobs/supersede.md")), "## Clean up")
	followPage(t, ns, steps)
	fixture.AwaitEvent(t, testEnv.Client(), ns, "Superseded", "Job deploy-3 ", client.MatchingFields{"regarding.name": "deploy-2"})
	awaitOutput(t, ns, "kubectl get pods -o jsonpath='{.items[*].metadata.labels.job-name}'", "backup deploy-3")
	followPage(t, ns, cleanup)
}

// The documented service account can run a command under the lock.
func TestPipelines_Walkthrough(t *testing.T) {
	t.Parallel()
	const page = "docs/scripts/pipelines.md"
	testEnv.RunController(t)
	ns := namespace(t)
	names := strings.NewReplacer("shop", ns)
	testEnv.Shell(t, env.Root(t), ns, env.Commands(t, page, "role")+names.Replace(env.Commands(t, page, "holder")))
	wantAccess(t, ns, "system:serviceaccount:"+ns+":pipeline", access{verb: "update", resource: "distlocks", subresource: "status", allowed: true})
	followPage(t, ns, names.Replace(read(t, path(t, page))))
}

// The shared cluster is the hub. In place of a kubelet, the test copies the member's Secret to its controller's directory.
func TestMultiCluster_Walkthrough_Slow(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	member, hubs := env.New(t, env.Pods), t.TempDir()
	page := strings.NewReplacer(
		"--context main", "--kubeconfig "+testEnv.Kubeconfig(),
		"--context east", "--kubeconfig "+member.Kubeconfig(),
	).Replace(read(t, path(t, "docs/locks/multi-cluster.md")))
	connect, use, _ := strings.Cut(page, "\n## 2.")
	followPage(t, "default", connect)
	member.Shell(t, hubs, v1alpha1.ControllerNamespace, "kubectl get secret distlock-hubs -o go-template='{{base64decode .data.main}}' >main")
	faults.StartReplica(t, member.Cluster, faults.ReplicaOptions{Name: "east", Flags: []string{"--hubs=" + hubs, env.WithoutWebhook}})
	followPage(t, "default", use)
}

// The documented command lists a CronJob's lock, and the documented policy protects only that CronJob.
func TestRecipes_CronJobKeepsItsLock(t *testing.T) {
	t.Parallel()
	const file = "docs/jobs/recipes.md"
	page := read(t, path(t, file))
	ns := namespace(t, firstManifest(t, read(t, path(t, "docs/jobs/skip.md"))), cronJob)
	shell(t, ns, strings.Replace(env.Commands(t, file, "require"), "default/", ns+"/", 1))
	removal := samples(t, section(t, page, "Make sure that a CronJob keeps its lock"))[0]
	awaitOutput(t, ns, removal.command+" 2>&1 | tail -1", strings.TrimSpace(removal.output))
	runFailingScript(t, ns, "kubectl annotate cronjob import --overwrite distlock.dev/lock=other")
	shell(t, ns, "kubectl label cronjob import team=billing; kubectl annotate cronjob invoices distlock.dev/lock-")

	list := samples(t, section(t, page, "Show which CronJobs use which lock"))[0]
	wantListed := func(lockOfInvoices string) {
		t.Helper()
		got := strings.ReplaceAll(shell(t, ns, list.command+" | grep -e ^NAMESPACE -e '^"+ns+" '"), ns, "default")
		if want := list.output + "\ndefault invoices " + lockOfInvoices; normalizeOutput(got) != normalizeOutput(want) {
			t.Errorf("the command prints\n%s\nwant\n%s", got, want)
		}
	}
	wantListed("<none>")
	shell(t, ns, `kubectl patch cronjob invoices -p '{"spec": {"jobTemplate": {"metadata": {"annotations": {"distlock.dev/lock": "ledger"}}}}}'`)
	wantListed("ledger")
}

// Each setting that can be mistaken for holdSeconds leads to it.
func TestExplain_LeadsToHoldSeconds(t *testing.T) {
	t.Parallel()
	for _, field := range []string{
		"lockclaim.spec.leaseDurationSeconds", "lockclaim.spec.renewSeconds", "lockclaim.spec.waitTimeoutSeconds",
		"distlock.spec.leaseDurationSeconds", "distlock.spec.maxHoldSeconds",
	} {
		awaitOutput(t, "default", "kubectl explain "+field+" | grep -o holdSeconds", "holdSeconds")
	}
}
