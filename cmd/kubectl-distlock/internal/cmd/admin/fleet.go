package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/printers"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// FleetCommand returns the fleet subcommand.
func FleetCommand(p *cli.Plugin) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "fleet",
		Short: "List a hub's member clusters",
		Long: `List the member clusters of this hub, with their connection state, holds and waiters. See
` + remedy.Manual + "locks/multi-cluster.md",
		Example: cli.Examples(`
			kubectl distlock fleet --context main
			# Connect the cluster east
			kubectl distlock fleet join east --context main`),
		Args: cli.CheckArguments,
		RunE: p.RunE(showFleet),
	}
	cmd.AddCommand(joinCommand(p))
	return cmd
}

func showFleet(ctx context.Context, c *cli.Cluster, _ []string) error {
	members, err := members(ctx, c)
	if err != nil {
		return err
	}
	var claims v1alpha1.LockClaimList
	if err := c.List(ctx, &claims); err != nil {
		return err
	}
	if len(members) == 0 {
		c.Infof("this cluster has no member clusters; connect one with %s", c.Suggest("fleet", "join", "CLUSTER"))
		return nil
	}
	t := cli.NewTable([]string{"Cluster", "Seen", "Holds", "Waiting"}, nil)
	for i := range members {
		m := &members[i]
		holds, waiting := memberUsage(m.Namespace, claims.Items)
		t.Rows = append(t.Rows, cli.Row(m, m.Namespace, lastSeen(m.Spec, c.Clock.Now()), holds, waiting))
	}
	return printers.NewTablePrinter(printers.PrintOptions{}).PrintObj(t, c.Out)
}

// members returns the Lease of each member cluster, from its namespace. A member that has never connected has an empty
// Lease.
func members(ctx context.Context, c *cli.Cluster) ([]coordinationv1.Lease, error) {
	var leases coordinationv1.LeaseList
	if err := c.List(ctx, &leases, client.MatchingLabels{v1alpha1.MemberLabel: "true"}); err != nil {
		return nil, err
	}
	var joined corev1.NamespaceList
	if err := c.List(ctx, &joined, client.MatchingLabels{v1alpha1.MemberLabel: "true"}); err != nil {
		return nil, err
	}
	for _, ns := range joined.Items {
		if !slices.ContainsFunc(leases.Items, func(l coordinationv1.Lease) bool { return l.Namespace == ns.Name }) {
			leases.Items = append(leases.Items, coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: ns.Name}})
		}
	}
	return leases.Items, nil
}

// lastSeen describes when a member last renewed its Lease, and whether it has expired.
func lastSeen(lease coordinationv1.LeaseSpec, now time.Time) string {
	at := ptr.Deref(lease.RenewTime, metav1.MicroTime{}).Time
	if at.IsZero() {
		return "never"
	}
	if inspect.LeaseHasExpired(lease, now) {
		return "LOST " + inspect.Age(at) + " ago"
	}
	return inspect.Age(at) + " ago"
}

// memberUsage returns what a cluster holds, and how many of its claims wait.
func memberUsage(member string, claims []v1alpha1.LockClaim) (holds string, waiting int) {
	var held []string
	for i := range claims {
		c := &claims[i]
		who := lockclaim.Requester(c)
		switch {
		case c.Namespace != member || who == "":
		case lockclaim.IsGranted(c):
			held = append(held, fmt.Sprintf("%s (%s)", c.Spec.LockName, who))
		case lockclaim.IsRevoked(c): // it holds the lock until the cluster has stopped it
			held = append(held, fmt.Sprintf("%s (%s, revoked)", c.Spec.LockName, who))
		default:
			waiting++
		}
	}
	slices.Sort(held)
	return cli.OrNone(strings.Join(held, ", ")), waiting
}
