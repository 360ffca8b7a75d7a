package fleet_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fleet"
)

var (
	seeds   = flag.Int("fleet.seeds", 2, "how many runs with faults, each with another seed")
	trouble = flag.Duration("fleet.trouble", 15*time.Second, "how long clusters are cut off and controllers are killed in each run")
)

// jobsPerCluster is the number of Jobs per cluster in one run.
const jobsPerCluster = 8

// workEnv makes the test binary act as a Job's workload, in a directory that all Jobs share.
const workEnv = "DISTLOCK_TEST_FLEET"

// workIn records a Job's fencing token, and any overlap with another Job.
func workIn(dir string) int {
	signal.Ignore(syscall.SIGTERM) // a Job that is stopped may take its time
	busy, err := os.OpenFile(filepath.Join(dir, "busy"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return 1
	}
	log, err := os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return 1
	}
	if err := syscall.Flock(int(busy.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil { // it ends with this process
		_, _ = fmt.Fprintln(log, "overlap", os.Getenv(v1alpha1.TokenEnv))
		return 1
	}
	if _, err := fmt.Fprintln(log, "begins", os.Getenv(v1alpha1.TokenEnv)); err != nil {
		return 1
	}
	faults.Pause(context.Background(), 500*time.Millisecond) // this is the work, long enough for the next one to start too early
	return 0
}

// Jobs in three clusters share a lock during partitions, controller crashes and revocations. Each must run once,
// alone, and with a greater token than its predecessors.
func TestHub_NoOverlapUnderRandomFaults_Weekly(t *testing.T) {
	// not parallel: it partitions clusters
	for seed := range *seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			ns, dir := shared(t, requeues, requeues), t.TempDir()
			for i := range jobsPerCluster {
				for _, c := range clusters() {
					createWork(t, c, ns, fmt.Sprintf("job-%d", i), dir)
				}
			}
			counts := injectFaults(t, ns, faults.NewRand(uint64(seed), 1))
			for _, c := range clusters() {
				for i := range jobsPerCluster {
					untilJob(t, c, ns, fmt.Sprintf("job-%d", i), func(j *batchv1.Job) bool {
						if j.Status.Failed > 0 {
							t.Fatalf("%s: Job %s has failed", c.Name, j.Name)
						}
						return j.Status.Succeeded == 1
					})
				}
			}
			t.Logf("seed %d: %s; %d holds", seed, counts, checkRecords(t, filepath.Join(dir, "log")))
			awaitCleanup(t, ns)
		})
	}
}

func clusters() []*fleet.Cluster { return []*fleet.Cluster{all.Hub, east, west} }

func createWork(t *testing.T, c *fleet.Cluster, ns, name, dir string) {
	t.Helper()
	self, err := os.Executable()
	fixture.Must(t, err)
	j := newJob(ns, name, []string{self})
	j.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: workEnv, Value: dir}}
	fixture.Must(t, c.Client.Create(t.Context(), j))
}

// injectFaults injects random faults, and returns a summary of them.
func injectFaults(t *testing.T, ns string, random *faults.Rand) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), *trouble)
	defer cancel()
	cuts, kills, revocations := 0, 0, 0
	var healing sync.WaitGroup
	for faults.Pause(ctx, random.Duration(time.Second)) {
		switch random.IntN(4) {
		case 0, 1:
			m := all.Members[random.IntN(len(all.Members))]
			m.Link.Cut(true)
			cuts++
			lasts := random.Duration(4 * time.Second)
			healing.Go(func() {
				faults.Pause(t.Context(), lasts)
				m.Link.Cut(false)
			})
		case 2:
			clusters()[random.IntN(3)].Controller.Kill()
			kills++
		case 3:
			if revoke(ctx, clusters()[random.IntN(3)], ns) {
				revocations++
			}
		}
	}
	healing.Wait()
	return fmt.Sprintf("%d cuts, %d kills, %d revocations", cuts, kills, revocations)
}

// revoke revokes the hold of the lock in one cluster, if there is one.
func revoke(ctx context.Context, c *fleet.Cluster, ns string) bool {
	l := &v1alpha1.DistLock{}
	if c.Client.Get(ctx, client.ObjectKey{Namespace: ns, Name: "ledger"}, l) != nil || len(l.Status.Holders) == 0 || l.Status.Holders[0].RevokeTime != nil {
		return false
	}
	return c.Client.Status().Patch(ctx, l, client.RawPatch(types.JSONPatchType, fmt.Appendf(nil,
		`[{"op": "test", "path": "/status/holders/0/owner", "value": %q}, {"op": "add", "path": "/status/holders/0/revokeTime", "value": %q}]`,
		l.Status.Holders[0].Owner, time.Now().UTC().Format(metav1.RFC3339Micro)))) == nil
}

// checkRecords checks the Jobs' records, and returns the number of turns.
func checkRecords(t *testing.T, log string) int {
	t.Helper()
	content, err := os.ReadFile(log)
	fixture.Must(t, err)
	last, turns := int64(0), 0
	for line := range strings.Lines(string(content)) {
		what, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		token, err := strconv.ParseInt(text, 10, 64)
		if err != nil || what != "begins" || token <= last {
			t.Errorf("hold %d: %q after token %d", turns, line, last)
		}
		last, turns = max(last, token), turns+1
	}
	if turns < 3*jobsPerCluster {
		t.Errorf("%d holds for %d Jobs", turns, 3*jobsPerCluster)
	}
	return turns
}
