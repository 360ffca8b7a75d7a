package main

import (
	"fmt"
	"slices"
)

// gate is one of the two variants of the manifests.
type gate struct {
	description string
	// kustomization is the complete installation, relative to the repository.
	kustomization string
	// policies lists the kustomizations of every gate that may be installed on this Kubernetes version.
	policies []string
	// kinds lists the policy kinds that this Kubernetes version serves, with each binding before its policy.
	kinds string
}

var (
	webhookGate = gate{
		description: "the webhook gate", kustomization: "config/older", policies: []string{"config/older/policy"},
		kinds: "validatingadmissionpolicybindings,validatingadmissionpolicies",
	}
	policyGate = gate{
		description: "the policy gate", kustomization: "config/default", policies: []string{"config/policy", "config/older/policy"},
		kinds: webhookGate.kinds + ",mutatingadmissionpolicybindings,mutatingadmissionpolicies",
	}
)

// gateFor returns the gate for a server, given its version, such as v1.34.2+k3s1, and the admission kinds that it serves.
// The version alone does not tell: during a two-step upgrade, a server emulates the previous one.
func gateFor(version string, served []resource) (gate, error) {
	var minor int
	switch _, err := fmt.Sscanf(version, "v1.%d", &minor); {
	case err != nil || minor < 32:
		return gate{}, fmt.Errorf("the server's version is %q: use a cluster with Kubernetes 1.32 or later", version)
	case slices.Contains(served, resource{Kind: "MutatingAdmissionPolicy"}):
		return policyGate, nil
	default:
		return webhookGate, nil
	}
}
