package main

import "fmt"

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

// gateFor returns the gate for a server version, such as v1.34.2+k3s1.
func gateFor(version string) (gate, error) {
	var minor int
	switch _, err := fmt.Sscanf(version, "v1.%d", &minor); {
	case err != nil || minor < 32:
		return gate{}, fmt.Errorf("the server's version is %q: use a cluster with Kubernetes 1.32 or later", version)
	case minor < 36:
		return webhookGate, nil
	default:
		return policyGate, nil
	}
}
