package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// needsDistLock matches the command line of a container that fails without DistLock, also inside a shell script.
var needsDistLock = regexp.MustCompile(`(?s)kubectl[- ]distlock\s(.*\s)?(acquire|lock|run|wait)\s`)

// replicated is the part of a Deployment, StatefulSet or DaemonSet that an uninstall reads.
type replicated struct {
	Kind     string
	Metadata metadata
	Spec     struct {
		Template struct {
			Spec struct{ InitContainers []container }
		}
	}
}

type container struct {
	Name          string
	Command, Args []string
}

// checkNoStartDependsOnDistLock fails if a workload's init container uses a lock. Its running pods would survive the
// uninstall, so the workload would fail only when they are next replaced.
func checkNoStartDependsOnDistLock(ctx context.Context, c *cluster) error {
	all, err := list[replicated](ctx, c, "deployments.apps,statefulsets.apps,daemonsets.apps", "--all-namespaces")
	var dependent []string
	for _, w := range all {
		for _, init := range w.Spec.Template.Spec.InitContainers {
			if needsDistLock.MatchString(strings.Join(slices.Concat(init.Command, init.Args), " ")) {
				dependent = append(dependent, fmt.Sprintf("%s %s/%s, init container %s", w.Kind, w.Metadata.Namespace, w.Metadata.Name, init.Name))
			}
		}
	}
	if dependent == nil {
		return err
	}
	return fmt.Errorf("nothing was changed, because these workloads could not start new pods without DistLock:\n  %s\n"+
		"Remove those init containers, as in docs/tasks/startup.md#start-pods-without-the-controller. Then run `make undeploy` again", strings.Join(dependent, "\n  "))
}
