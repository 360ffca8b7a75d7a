package jobs

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var (
	twinSeeds     = flag.Uint64("twin.seeds", 8, "number of pairs that TestGate_BehavesLikeJobWithoutLock compares")
	firstTwinSeed = flag.Uint64("twin.first-seed", 0, "seed of the first pair")
)

// variant is one of the twins.
type variant struct{ namespace, annotation string }

// jobPair is the same Job or CronJob twice: with an uncontended lock, and without.
type jobPair struct {
	*testing.T
	placement
	random        *rand.Rand
	allowed       allowlist
	kind, dir     string
	template      batchv1.JobTemplateSpec
	locked, plain variant
}

// TestGate_BehavesLikeJobWithoutLock applies the same random operations to both twins. They may differ only as documented.
func TestGate_BehavesLikeJobWithoutLock(t *testing.T) {
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	allowed := documentedDifferences(t)
	for seed := *firstTwinSeed; seed < *firstTwinSeed+*twinSeeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			p := &jobPair{
				T: t, random: rand.New(rand.NewPCG(seed, 0)), allowed: allowed, kind: []string{"Job", "CronJob"}[seed%2], dir: t.TempDir(),
				locked: variant{testEnv.Namespace(t), v1alpha1.LockAnnotation}, plain: variant{testEnv.Namespace(t), inertAnnotation},
			}
			p.template, p.metadata = randomTemplate(p.random, filepath.Join(p.dir, "end")), true
			fixture.Must(t, admin.Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: p.locked.namespace, Name: "ledger"}}))
			p.run()
		})
	}
}

func (p *jobPair) run() {
	writes := []string{"apply", "apply --server-side", "replace", "read-modify-write"}
	p.applyToBoth(oneOf(p.random, "create", "apply", "apply --server-side"))
	if p.kind == "CronJob" {
		for range 6 {
			p.placement = oneOf(p.random, placement{true, false}, placement{false, true}, placement{true, true}, placement{})
			p.applyToBoth(oneOf(p.random, writes...))
		}
		p.applyToBoth("label")
		p.applyToBoth("trigger")
	} else {
		for range 5 {
			p.applyToBoth(oneOf(p.random, append(writes, "label", "scale")...))
		}
		p.applyToBoth(oneOf(p.random, "evict", "delete a pod", "label"))
	}
	fixture.Must(p.T, os.WriteFile(filepath.Join(p.dir, "end"), nil, 0o600))
	p.compare("the work has ended", func(j *batchv1.Job, running int) bool { return settled(j) && running == 0 })
	p.applyToBoth(oneOf(p.random, writes...))
	p.applyToBoth("delete")
}

// applyToBoth applies an operation to both twins, and compares the responses and the results.
func (p *jobPair) applyToBoth(operation string) {
	seed := p.random.Uint64()
	locked, plain := p.apply(operation, p.locked, seed), p.apply(operation, p.plain, seed)
	p.Logf("%s %+v: %s", operation, p.placement, plain)
	if ptr.Deref(p.template.Spec.PodReplacementPolicy, "") == batchv1.TerminatingOrFailed && strings.HasSuffix(plain, " unchanged") {
		locked = strings.Replace(locked, " configured", " unchanged", 1) // kubectl sends a patch, which has no effect
	}
	if locked != plain {
		p.Fatalf("%s: the response is %q with the lock, and %q without", operation, locked, plain)
	}
	p.compare(operation, func(j *batchv1.Job, running int) bool {
		wanted := *j.Spec.Parallelism
		if j.Spec.Completions != nil {
			wanted = min(wanted, *j.Spec.Completions-j.Status.Succeeded)
		}
		return operation != "delete" && (settled(j) || j.Status.Active == wanted && running == int(wanted))
	})
}

// compare waits until the twin without a lock has settled, and the other twin equals it.
func (p *jobPair) compare(after string, atRest func(job *batchv1.Job, running int) bool) {
	var differences []string
	equalAtRest := func() bool {
		plain, ready := p.observe(p.plain, atRest)
		locked, _ := p.observe(p.locked, atRest)
		differences = difference(locked, plain)
		return ready && len(differences) == 0
	}
	err := fixture.Poll(p.Context(), func(context.Context) (bool, error) {
		return equalAtRest(), nil
	})
	if err != nil {
		p.Fatalf("after %q, the twins differ or are not at rest:\n%s", after, strings.Join(differences, "\n"))
	}
}

// observe returns the fields of a twin's objects, and what a label selector finds.
func (p *jobPair) observe(s variant, atRest func(*batchv1.Job, int) bool) (lines []string, ready bool) {
	var crons batchv1.CronJobList
	var jobs, selected batchv1.JobList
	fixture.Must(p.T, admin.List(p.Context(), &crons, client.InNamespace(s.namespace)))
	fixture.Must(p.T, admin.List(p.Context(), &jobs, client.InNamespace(s.namespace)))
	fixture.Must(p.T, admin.List(p.Context(), &selected, client.InNamespace(s.namespace), client.MatchingLabels{"app": "a"}))
	lines = []string{fmt.Sprint("app=a selects ", len(selected.Items))}
	for _, cron := range crons.Items {
		lines = append(lines, p.allowed.fieldsOf(p.T, "CronJob", s.namespace, cron)...)
	}
	running := p.runningPods(s)
	for _, pod := range running {
		pod.Name, pod.Status = "", corev1.PodStatus{}
		lines = append(lines, slices.DeleteFunc(p.allowed.fieldsOf(p.T, "Pod", s.namespace, pod), func(line string) bool {
			return p.kind == "CronJob" && strings.Contains(line, v1alpha1.CronJobCopyPrefix+"distlock.dev/")
		})...)
	}
	for _, job := range jobs.Items {
		lines = append(lines, p.allowed.fieldsOf(p.T, map[string]string{"Job": "Job", "CronJob": "Run"}[p.kind], s.namespace, job)...)
	}
	return lines, len(jobs.Items) == 0 && len(running) == 0 || len(jobs.Items) > 0 && atRest(&jobs.Items[0], len(running))
}

func (p *jobPair) runningPods(s variant) []corev1.Pod {
	return slices.DeleteFunc(podsIn(p.T, s.namespace), func(pod corev1.Pod) bool {
		return pod.Status.Phase != corev1.PodRunning || pod.DeletionTimestamp != nil
	})
}
