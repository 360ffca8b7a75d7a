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

// rollouts is the resource of Argo Rollouts.
const rollouts = "rollouts.argoproj.io"

// replicated is the part of a Deployment, StatefulSet, DaemonSet, Rollout or ReplicaSet that an uninstall reads.
type replicated struct {
	Kind     string
	Metadata metadata
	Spec     struct {
		Replicas int
		Template struct {
			Spec struct{ InitContainers []container }
		}
	}
}

type container struct {
	Name          string
	Command, Args []string
}

// listReplicated returns the workloads that replace their pods.
//
// A Rollout can pause with pods of an earlier template, or take its template from another object. So the result includes
// the ReplicaSets that Rollouts are using.
func listReplicated(ctx context.Context, c *cluster) ([]replicated, error) {
	const builtIn = "deployments.apps,statefulsets.apps,daemonsets.apps"
	crd, err := c.kubectl(ctx, "get", "customresourcedefinition", rollouts, "--ignore-not-found", "--output=name")
	if err != nil {
		return nil, err
	}
	if crd == "" {
		return list[replicated](ctx, c, builtIn, "--all-namespaces")
	}
	workloads, err := list[replicated](ctx, c, builtIn+","+rollouts, "--all-namespaces")
	if err != nil {
		return nil, err
	}
	replicaSets, err := list[replicated](ctx, c, "replicasets.apps", "--all-namespaces", "--selector=rollouts-pod-template-hash")
	inUse := slices.DeleteFunc(replicaSets, func(r replicated) bool { return r.Spec.Replicas == 0 })
	return slices.Concat(workloads, inUse), err
}

// checkNoStartDependsOnDistLock fails if a workload's init container uses a lock. Its running pods would survive the
// uninstall, so the workload would fail only when they are next replaced.
func checkNoStartDependsOnDistLock(ctx context.Context, c *cluster) error {
	all, err := listReplicated(ctx, c)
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
		"Remove those init containers, as in docs/services/startup.md#start-pods-without-the-controller, and let the rollouts finish. "+
		"Then run `make undeploy` again", strings.Join(dependent, "\n  "))
}
