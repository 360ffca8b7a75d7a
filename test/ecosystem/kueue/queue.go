package kueue

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

// Quota is the CPU quota of each queue. Jobs that request all of it run one at a time.
const Quota = "100m"

// queues is the format string of the queue manifests. Its arguments are the namespace, the LocalQueue's name and the
// queueing strategy.
const queues = `---
{apiVersion: kueue.x-k8s.io/v1beta2, kind: ResourceFlavor, metadata: {name: any}}
---
{apiVersion: kueue.x-k8s.io/v1beta2, kind: ClusterQueue, metadata: {name: %[1]s}, spec: {namespaceSelector: {}, queueingStrategy: %[3]s,
  resourceGroups: [{coveredResources: [cpu], flavors: [{name: any, resources: [{name: cpu, nominalQuota: ` + Quota + `}]}]}]}}
---
{apiVersion: kueue.x-k8s.io/v1beta2, kind: LocalQueue, metadata: {name: %[2]s, namespace: %[1]s}, spec: {clusterQueue: %[1]s}}
`

// CreateQueue creates a LocalQueue with its own ClusterQueue, and waits until Kueue has started and activated it.
// The strategy is BestEffortFIFO or StrictFIFO.
func CreateQueue(ctx context.Context, e *env.Env, namespace, name, strategy string) error {
	file := filepath.Join(e.Dir(), "queues-"+namespace+".yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, queues, namespace, name, strategy), 0o600); err != nil {
		return err
	}
	var last error
	err := wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, 3*time.Minute, true, func(ctx context.Context) (bool, error) {
		if _, last = e.Kubectl(ctx, "apply", "--filename", file); last == nil {
			_, last = e.Kubectl(ctx, "wait", "--for=condition=Active", "localqueue/"+name, "--namespace", namespace)
		}
		return last == nil, nil
	})
	return errors.Join(err, last)
}
