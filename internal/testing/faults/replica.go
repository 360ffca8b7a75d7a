package faults

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/assets"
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
	metrics string // the address of its metrics
}

// BuildController builds the controller into a directory with the given go build flags, and returns its path.
func BuildController(ctx context.Context, dir string, flags ...string) (string, error) {
	root, err := assets.Root()
	if err != nil {
		return "", err
	}
	program := filepath.Join(dir, "manager")
	build := exec.CommandContext(ctx, "go", append(append([]string{"build"}, flags...), "-o", program, ".")...)
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the controller: %w\n%s", err, out)
	}
	return program, nil
}

// NewReplica returns a replica that is not running yet.
func NewReplica(ctx context.Context, program, kubeconfig, name, log string) (*Replica, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	address := listener.Addr().String()
	if err := listener.Close(); err != nil {
		return nil, err
	}
	return &Replica{metrics: address, Program: Program{
		Name: name, LogFile: log, Path: program,
		Args: []string{"--leader-elect", "--health-probe-bind-address=0", "--metrics-bind-address=" + address, "--metrics-secure=false"},
		Env:  append(os.Environ(), "KUBECONFIG="+kubeconfig),
	}}, nil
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
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.metrics+"/metrics", http.NoBody)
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
func (r *Replica) Panics() ([]string, error) {
	log, err := os.ReadFile(r.LogFile)
	if err != nil {
		return nil, err
	}
	var found []string
	for line := range bytes.Lines(log) {
		if bytes.Contains(line, []byte("panic")) {
			found = append(found, fmt.Sprintf("%s: %s", r.Name, bytes.TrimSpace(line)))
		}
	}
	return found, nil
}
