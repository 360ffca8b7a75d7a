package kueue

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// JobCPU is the CPU that each Job must request.
const JobCPU = "1"

// queues is the format string of the queue manifests. Its arguments are the namespace, the LocalQueue's name, the
// queueing strategy and the number of CPUs.
const queues = `---
{apiVersion: kueue.x-k8s.io/v1beta2, kind: ResourceFlavor, metadata: {name: any}}
---
{apiVersion: kueue.x-k8s.io/v1beta2, kind: ClusterQueue, metadata: {name: %[1]s}, spec: {namespaceSelector: {}, queueingStrategy: %[3]s,
  resourceGroups: [{coveredResources: [cpu], flavors: [{name: any, resources: [{name: cpu, nominalQuota: %[4]d}]}]}]}}
---
{apiVersion: kueue.x-k8s.io/v1beta2, kind: LocalQueue, metadata: {name: %[2]s, namespace: %[1]s}, spec: {clusterQueue: %[1]s}}
`

// CreateQueue creates a LocalQueue with its own ClusterQueue, and waits until Kueue has started and activated it.
// The strategy is BestEffortFIFO or StrictFIFO, and capacity is the number of Jobs that can run at a time.
func CreateQueue(ctx context.Context, e *env.Env, namespace, name, strategy string, capacity int32) error {
	file := filepath.Join(e.Dir(), "queues-"+namespace+".yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, queues, namespace, name, strategy, capacity), 0o600); err != nil {
		return err
	}
	return fixture.Retry(ctx, func(ctx context.Context) error {
		if _, err := e.Kubectl(ctx, "apply", "--filename", file); err != nil {
			return err
		}
		_, err := e.Kubectl(ctx, "wait", "--for=condition=Active", "localqueue/"+name, "--namespace", namespace)
		return err
	})
}
