package acquisition

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	authenticationclient "k8s.io/client-go/kubernetes/typed/authentication/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// AttributionFlags are the flags --reason and --link.
type AttributionFlags struct{ reason, link string }

// AddAttribution registers the flags.
func (f *AttributionFlags) AddAttribution(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.reason, "reason", "", "Why you hold the lock, which waiters see. In a pipeline, it defaults to the pipeline's name.")
	cmd.Flags().StringVar(&f.link, "link", "", "An http or https `URL`, which waiters see. In a pipeline, it defaults to that of the run.")
	cli.Restrict(cmd, "reason", fmt.Sprintf("must have at most %d characters", v1alpha1.MaxReason), func() bool {
		return utf8.RuneCountInString(f.reason) <= v1alpha1.MaxReason
	})
	cli.Restrict(cmd, "link", fmt.Sprintf("must be an http or https URL without credentials, of at most %d characters", v1alpha1.MaxLink), func() bool {
		return f.link == "" || attribution.IsWebLink(f.link) && utf8.RuneCountInString(f.link) <= v1alpha1.MaxLink
	})
}

// Declared returns what the flags and the environment say about the caller.
func (f *AttributionFlags) Declared() v1alpha1.Attribution {
	a := attribution.FromEnvironment(os.Getenv)
	if !attribution.IsWebLink(a.Link) {
		a.Link = ""
	}
	a.Reason, a.Link = cmp.Or(f.reason, a.Reason), cmp.Or(f.link, a.Link)
	return protocol.Bounded(a)
}

// identityTimeout limits the optional request for the caller's username.
const identityTimeout = 2 * time.Second

// Attribution returns the result of Declared, plus the authenticated username if the API server reports one.
func (f *AttributionFlags) Attribution(ctx context.Context, c *cli.Cluster) v1alpha1.Attribution {
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	a := f.Declared()
	if api, err := authenticationclient.NewForConfig(c.Config); err == nil { // it needs no discovery, which would ignore ctx
		if review, err := api.SelfSubjectReviews().Create(ctx, &authenticationv1.SelfSubjectReview{}, metav1.CreateOptions{}); err == nil {
			a.User = review.Status.UserInfo.Username
		}
	}
	return protocol.Bounded(a)
}
