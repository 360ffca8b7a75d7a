package ecosystem

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/test/framework/database"
)

const (
	// In each round, jobsPerLock Jobs hold the lock, and each client holds it holdsPerClient times.
	incarnations, jobsPerLock, holdsPerClient = 3, 4, 8
	// criticalSection appends its token to the file $0 when it starts, and again when it ends.
	criticalSection = `echo "$DISTLOCK_FENCING_TOKEN" >>"$0"; sleep 0.1; echo "$DISTLOCK_FENCING_TOKEN" >>"$0"`
)

// On SQLite, as in k3s by default, holds never overlap and tokens increase.
func TestKine_SQLite(t *testing.T) {
	e := startOnKine(t, kineAssets(t))
	if _, err := os.Stat(filepath.Join(e.Dir(), "etcd", "state.db")); err != nil {
		t.Fatalf("the cluster is not stored in SQLite: %v", err)
	}
	contend(t, e, e.Config(), e.Config())
}

// The same holds on PostgreSQL, with clients of two API servers that each have their own kine.
func TestKine_PostgreSQL(t *testing.T) {
	server, _ := database.StartPostgreSQL(t)
	programs, endpoint := kineAssets(t), "--endpoint=postgres://postgres@/kine?host="+url.QueryEscape(server.Dir)
	e := startOnKine(t, programs, endpoint)

	ports, err := cluster.FreePorts(t.Context(), 1)
	fixture.Must(t, err)
	address := fmt.Sprint("http://127.0.0.1:", ports[0])
	kine := cluster.NewComponent(filepath.Join(programs, "etcd"), filepath.Join(e.Dir(), "logs", "kine-2.log"),
		func(context.Context) error { return nil }, "--listen-client-urls="+address, endpoint) // its API server waits for it
	apiServer, second, err := e.NewAPIServer(t.Context(), "kube-apiserver-2", address)
	fixture.Must(t, err)
	for _, part := range []*cluster.Component{kine, apiServer} {
		fixture.Must(t, part.Start(t.Context()))
		t.Cleanup(part.Kill)
	}
	contend(t, e, e.Config(), second)
}

// kineAssets returns a directory with the control plane's programs, in which etcd is kine.
func kineAssets(t *testing.T) string {
	t.Helper()
	source, err := assets.Find(t.Context())
	fixture.Must(t, err)
	dir := t.TempDir()
	for _, program := range []string{"kube-apiserver", "kube-controller-manager", "kubectl"} {
		fixture.Must(t, os.Symlink(filepath.Join(source, program), filepath.Join(dir, program)))
	}
	fixture.Must(t, os.Symlink(env.Tool(t, "kine"), filepath.Join(dir, "etcd")))
	return dir
}

func startOnKine(t *testing.T, programs string, args ...string) *env.Env {
	t.Helper()
	e := env.New(t, env.Pods, func(o *cluster.Options) { o.Assets, o.EtcdArgs = programs, args })
	e.RunController(t)
	return e
}

// contend lets Jobs and a client for each configuration compete for a lock, which it recreates between rounds.
func contend(t *testing.T, e *env.Env, configs ...*rest.Config) {
	t.Helper()
	namespace, log := e.Namespace(t), filepath.Join(t.TempDir(), "tokens")
	invariants.Enforce(t, e.Client(), namespace)
	for round := range incarnations {
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "ledger"}}
		fixture.Must(t, e.Client().Create(t.Context(), l))
		var clients errgroup.Group
		for _, config := range configs {
			clients.Go(func() error { return holdRepeatedly(t.Context(), config, namespace, log) })
		}
		for range jobsPerLock {
			fixture.Must(t, e.Client().Create(t.Context(), loggingJob(namespace, log)))
		}
		fixture.Must(t, clients.Wait())
		want := 2 * (round + 1) * (jobsPerLock + holdsPerClient*len(configs))
		fixture.Until(t, "every hold has ended", func() bool { return len(wordsIn(log)) == want })
		fixture.Until(t, "the lock is free", func() bool {
			fixture.Must(t, e.Client().Get(t.Context(), client.ObjectKeyFromObject(l), l))
			return len(l.Status.Holders) == 0
		})
		fixture.Must(t, e.Client().Delete(t.Context(), l))
		fixture.Until(t, "the lock is deleted", func() bool {
			return apierrors.IsNotFound(e.Client().Get(t.Context(), client.ObjectKeyFromObject(l), l))
		})
	}
	tokens, previous := wordsIn(log), int64(0)
	for i := 0; i < len(tokens); i += 2 {
		token, err := strconv.ParseInt(tokens[i], 10, 64)
		if err != nil || token <= previous || tokens[i+1] != tokens[i] {
			t.Fatalf("hold %d overlaps another, or its token did not increase: %v", i/2, tokens)
		}
		previous = token
	}
}

func holdRepeatedly(ctx context.Context, config *rest.Config, namespace, log string) error {
	locks, err := lock.NewClient(config, lock.Namespace(namespace))
	if err != nil {
		return err
	}
	for i := 0; i < holdsPerClient && err == nil; i++ {
		err = locks.Do(ctx, "ledger", func(ctx context.Context, h *lock.Hold) error {
			cmd := exec.CommandContext(ctx, "sh", "-c", criticalSection, log)
			cmd.Env = append(os.Environ(), fmt.Sprint("DISTLOCK_FENCING_TOKEN=", h.Token()))
			return cmd.Run()
		}, lock.Wait(waitTimeout))
	}
	return errors.Join(err, locks.Close(ctx))
}

func loggingJob(namespace, log string) *batchv1.Job {
	job := fixture.Job(namespace, "", "ledger", "sh", "-c", criticalSection, log)
	job.GenerateName = "work-"
	return job
}
