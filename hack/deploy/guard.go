package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
)

// confirm returns nil if the cluster may be changed: CONFIRM names its context, the user answers yes, or there is no question.
func confirm(ctx context.Context, c *cluster, confirmed, question string, answers io.Reader) error {
	if confirmed != "" && confirmed != c.context {
		return fmt.Errorf("CONFIRM is %q, but the current context is %q: switch contexts or correct CONFIRM", confirmed, c.context)
	}
	if confirmed != "" || question == "" {
		return nil
	}
	fmt.Printf("%s [y/N] ", question)
	answered := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(answers).ReadString('\n') // no input means no
		answered <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answered:
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-ctx.Done():
	}
	fmt.Println()
	return fmt.Errorf("nothing was changed: answer y, or pass CONFIRM=%s", c.context)
}

// installQuestion returns what to ask before an installation, which is nothing on a local cluster.
func installQuestion(c *cluster) string {
	if c.isLocal() {
		return ""
	}
	return "This is not a local kind, minikube or k3d cluster. Install or upgrade DistLock?"
}

// checkOwnership fails if the cluster has an installation that the manifests in config/ do not describe.
func checkOwnership(ctx context.Context, c *cluster) error {
	deployments, err := list[struct{ Metadata metadata }](ctx, c, "deployments", "--all-namespaces", "--selector="+ownLabel+",app.kubernetes.io/component=controller-manager")
	if err != nil {
		return err
	}
	for _, d := range deployments {
		if release := d.Metadata.Annotations["meta.helm.sh/release-name"]; release != "" {
			return fmt.Errorf("DistLock is installed as the Helm release %q in namespace %q: use helm upgrade or helm uninstall", release, d.Metadata.Namespace)
		}
		if d.Metadata.Namespace != namespace {
			return fmt.Errorf("DistLock is installed in namespace %q instead of %s: apply or delete the kustomization that installed it", d.Metadata.Namespace, namespace)
		}
	}
	return nil
}

// checkScope fails if the installation has a scope, which applying config/ would extend to every namespace.
func checkScope(ctx context.Context, c *cluster) error {
	scope, err := c.kubectl(ctx, "get", "validatingadmissionpolicybinding", "distlock-check-pods", "--ignore-not-found",
		"--output=jsonpath={.spec.matchResources.namespaceSelector}")
	if err == nil && scope != "" && scope != "{}" {
		return fmt.Errorf("DistLock is installed with the scope %s, which make deploy would remove: apply the kustomization that sets it", scope)
	}
	return err
}
