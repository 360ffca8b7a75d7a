package faults

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/build"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Metrics of a replica.
const (
	LeadsMetric      = "leader_election_master_status"
	GoroutinesMetric = "go_goroutines"
	MemoryMetric     = "process_resident_memory_bytes"
	HeapMetric       = "go_memstats_heap_inuse_bytes"
)

// Replica is a controller process.
type Replica struct {
	Program
	// Metrics and Probes are the loopback addresses of its endpoints.
	Metrics, Probes string
}

// ReplicaOptions configures NewReplica.
type ReplicaOptions struct {
	// Name appears in messages and in the name of the log file. The default is "controller".
	Name string
	// Path is the path of the program. The default is this tree's controller.
	Path string
	// Kubeconfig is a path. The default has the credentials of the controller's service account.
	Kubeconfig string
	// Flags follow the default flags, and so override them.
	Flags []string
	// Once leaves the process ended when it exits.
	Once bool
}

// NewReplica returns a replica with leader election that is not running yet. It logs to the cluster's directory.
func NewReplica(ctx context.Context, c *cluster.Cluster, o ReplicaOptions) (*Replica, error) {
	var err error
	if o.Path == "" {
		if o.Path, err = build.Controller(); err != nil {
			return nil, err
		}
	}
	if o.Kubeconfig == "" {
		if o.Kubeconfig, err = c.ServiceAccountKubeconfig(ctx, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount); err != nil {
			return nil, err
		}
	}
	ports, err := cluster.FreePorts(ctx, 2)
	if err != nil {
		return nil, err
	}
	r := &Replica{Metrics: fmt.Sprint("127.0.0.1:", ports[0]), Probes: fmt.Sprint("127.0.0.1:", ports[1])}
	r.Name = cmp.Or(o.Name, "controller")
	r.Path = o.Path
	r.Once = o.Once
	r.LogFile = filepath.Join(c.Dir(), "logs", fmt.Sprintf("manager-%s-%d.log", r.Name, ports[0]))
	r.Args = append([]string{"--leader-elect", "--health-probe-bind-address=" + r.Probes, "--metrics-bind-address=" + r.Metrics, "--metrics-secure=false"}, o.Flags...)
	r.Env = append(os.Environ(), "KUBECONFIG="+o.Kubeconfig, "GOGC=") // make raises GOGC for the compiler
	return r, nil
}

// StartReplica runs a replica until Stop is called or the test ends. A panic fails the test, and a failed test shows
// the replica's log.
func StartReplica(t *testing.T, c *cluster.Cluster, o ReplicaOptions) *Replica {
	t.Helper()
	r, err := NewReplica(t.Context(), c, o)
	fixture.Must(t, err)
	fixture.Must(t, r.Start(t.Context()))
	t.Cleanup(func() {
		if err := r.Stop(); err != nil {
			t.Errorf("%s: %v", r.Name, err)
		}
		for _, line := range r.Panics() {
			t.Error(line)
		}
		if log := r.Log(); t.Failed() {
			t.Logf("the end of the log of %s:\n%s", r.Name, log[max(0, len(log)-logExcerpt):])
		}
	})
	return r
}

// logExcerpt is how many bytes of a replica's log a failed test shows.
const logExcerpt = 20_000

// AwaitLeader returns the replica that leads, once one does.
func AwaitLeader(ctx context.Context, replicas []*Replica) (*Replica, error) {
	var leader *Replica
	err := fixture.Poll(ctx, func(ctx context.Context) (bool, error) {
		leader = Leader(ctx, replicas)
		return leader != nil, nil
	})
	if err != nil {
		return nil, fmt.Errorf("no replica of the controller leads: %w", err)
	}
	return leader, nil
}

// Leader returns the replica that leads, or nil if none does.
func Leader(ctx context.Context, replicas []*Replica) *Replica {
	for _, r := range replicas {
		if now, err := r.Gauges(ctx); err == nil && now[LeadsMetric] == 1 {
			return r
		}
	}
	return nil
}

// Gauges returns the value of each series. A bare metric name maps to its first series.
func (r *Replica) Gauges(ctx context.Context) (map[string]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.Metrics+"/metrics", http.NoBody)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	found := map[string]float64{}
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		series, value, _ := strings.Cut(lines.Text(), " ")
		name, _, _ := strings.Cut(series, "{")
		if v, err := strconv.ParseFloat(value, 64); err == nil {
			found[series] = v
			if _, ok := found[name]; !ok {
				found[name] = v
			}
		}
	}
	return found, nil
}

// Panics returns the lines of the log that report a panic.
func (r *Replica) Panics() []string {
	var found []string
	for line := range strings.Lines(r.Log()) {
		if strings.Contains(line, "panic") {
			found = append(found, r.Name+": "+strings.TrimSpace(line))
		}
	}
	return found
}
