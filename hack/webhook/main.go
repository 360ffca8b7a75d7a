// Command webhook generates the gate's webhook configuration from the policies in config/policy.
package main

import (
	"fmt"
	"os"

	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
)

func main() {
	configuration, err := policy.Webhooks(v1alpha1.ControllerNamespace)
	if err == nil {
		// Otherwise AKS edits the namespace selectors, and every later server-side apply conflicts with that.
		configuration.Annotations = map[string]string{"admissions.enforcer/disabled": "true"}
		var text []byte
		if text, err = yaml.Marshal(configuration); err == nil {
			_, err = fmt.Printf("# Generated from config/policy by make manifests.\n%s", text)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "webhook:", err)
		os.Exit(1)
	}
}
