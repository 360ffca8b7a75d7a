package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/importer"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/lockfile"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/remedy"
)

func importCommand(p *cli.Plugin) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "import FILE",
		SuggestFor: []string{"restore", "move", "export"},
		Short:      "Restore or move locks, with their tokens and run-once records",
		Long: `Import the locks that kubectl get distlocks has printed with -o json or -o yaml. Use - for standard
input. Run this before any workload uses the locks. Until then, it is safe to repeat. See
` + remedy.Manual + `operations/move.md

Missing locks are created. Existing locks keep their spec, holders and waiters. Run-once records are
merged, and the imported ones count as the older, unless they are known to be newer.

Each token is raised to the current time, as by raise, so this machine's clock must be correct. If the
exported lock has a hub, its token is only copied. A per-key lock is created only if it has records or
its own settings, because new keys start above their parent's token.

Locks keep their namespace from the file, unless you pass -n and the file has only one namespace. The
file can have up to 256 MiB. It is checked before the first change, and other kinds in it are skipped.`,
		Example: cli.Examples(`
			# Export the locks of all namespaces, and import them into another cluster
			kubectl get distlocks -A -o json --context old > locks.json
			kubectl distlock import locks.json --context new
			# Show what would change
			kubectl distlock import locks.json --dry-run=server
			# Copy one lock to another namespace
			kubectl get distlock ledger -n payments -o json | kubectl distlock import - -n billing`),
		Args: cli.CheckArguments,
		RunE: p.RunE(importLocks),
	}
	p.AddDryRun(cmd)
	return cmd
}

func importLocks(ctx context.Context, c *cli.Cluster, args []string) error {
	locks, err := readExport(c, args[0])
	if err != nil {
		return fmt.Errorf("FILE: %s: %w; nothing was imported. FILE must be the output of kubectl get distlocks -o json or -o yaml", printable.Quote(args[0]), err)
	}
	return importer.Import(ctx, c, locks)
}

// readExport returns the locks of a file, each with the namespace to import it into.
func readExport(c *cli.Cluster, name string) ([]*v1alpha1.DistLock, error) {
	in := c.In
	if name != "-" {
		opened, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer func() { _ = opened.Close() }()
		in = opened
	}
	file, err := lockfile.Read(in)
	if err != nil {
		return nil, err
	}
	for _, kind := range slices.Sorted(maps.Keys(file.Skipped)) {
		c.Infof("skipped %d of the kind %s, because only DistLocks are imported", file.Skipped[kind], printable.Line(kind))
	}
	if len(file.Locks) == 0 {
		return nil, cli.ExitWith(cli.ExitNoLock, "has no DistLocks")
	}
	assignNamespaces(c, file.Locks)
	seen := sets.New[types.NamespacedName]()
	for _, l := range file.Locks {
		key := client.ObjectKeyFromObject(l)
		if seen.Has(key) {
			return nil, fmt.Errorf("has DistLock %s twice: import each export separately", key)
		}
		seen.Insert(key)
	}
	return file.Locks, nil
}

// assignNamespaces applies -n, and gives the current namespace to the locks that have none.
func assignNamespaces(c *cli.Cluster, locks []*v1alpha1.DistLock) {
	namespaces := sets.New[string]()
	for _, l := range locks {
		if l.Namespace != "" {
			namespaces.Insert(l.Namespace)
		}
	}
	hasFlag := ptr.Deref(c.KubectlFlags.Namespace, "") != ""
	hasSeveral := namespaces.Len() > 1
	if hasFlag && hasSeveral {
		c.Infof("warning: the file has %d namespaces, so its locks keep theirs in spite of -n", namespaces.Len())
	}
	overrides := hasFlag && !hasSeveral
	for _, l := range locks {
		if l.Namespace == "" || overrides {
			l.Namespace = c.Namespace
		}
	}
}
