package main

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/doctor"
)

type doctorOptions struct {
	allNamespaces bool
	output        string
	rollback      bool
}

func (p *plugin) doctorCommand() *cobra.Command {
	o := &doctorOptions{}
	cmd := &cobra.Command{
		Use:        "doctor",
		SuggestFor: []string{"check", "health", "diagnose", "debug"},
		Short:      "Check the installation and the locks for problems",
		Long: `Check the CRDs, versions, controller, gate, hubs, locks and annotations. Each finding comes with a
remedy. Nothing is changed: the gate is tested with a server-side dry run.

Checks that lack the required permissions are reported as incomplete.

Exit codes: 1 if a problem was found, 0 otherwise.`,
		Example: examples(`
			# Check the installation and all namespaces
			kubectl distlock doctor -A

			kubectl distlock doctor -n billing -o json`),
		Args: checkArguments,
		RunE: p.verb(o.run),
	}
	cmd.Flags().BoolVarP(&o.allNamespaces, "all-namespaces", "A", false, "Check the locks and workloads in all namespaces.")
	cmd.Flags().StringVarP(&o.output, "output", "o", "text", "Output format: text or json.")
	cmd.Flags().BoolVar(&o.rollback, "rollback", false, "Instead, list what must change before a rollback to the previous release.")
	restrict(cmd, "output", "must be text or json", func() bool { return o.output == "text" || o.output == "json" })
	return cmd
}

func (o *doctorOptions) run(ctx context.Context, c *cluster, _ []string) error {
	config := rest.CopyConfig(c.config)
	config.WarningHandler, config.Timeout = rest.NoWarnings{}, cmp.Or(config.Timeout, 20*time.Second) // warnings would be about the dry run
	api, err := client.New(config, client.Options{Scheme: scheme})
	if err != nil {
		return err
	}
	report := doctor.Run(ctx, api, doctor.Options{Namespace: c.namespace, AllNamespaces: o.allNamespaces, Version: versionText(), Rollback: o.rollback})
	if o.output == "json" {
		encoder := json.NewEncoder(c.Out)
		encoder.SetIndent("", "  ")
		err = encoder.Encode(report)
	} else {
		err = c.print("%s", report)
	}
	if err == nil && report.Problems > 0 {
		return exitError{code: exitFailed}
	}
	return err
}
