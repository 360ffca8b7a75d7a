package claimant

import (
	"cmp"
	"context"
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
	"github.com/distlock-dev/distlock/internal/request"
)

// AttributionFlags are the flags --reason and --link.
type AttributionFlags struct{ reason, link string }

// AddAttribution registers the flags.
func (f *AttributionFlags) AddAttribution(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.reason, "reason", "", "Why you hold the lock, which waiters see. In a pipeline, it defaults to the pipeline's name.")
	cmd.Flags().StringVar(&f.link, "link", "", "An http or https `URL`, which waiters see. In a pipeline, it defaults to that of the run.")
}

// WarnIfAltered warns about values that can't be stored as they are. They only describe a hold, so they never fail a request.
func (f *AttributionFlags) WarnIfAltered(p *cli.Plugin) {
	if length := utf8.RuneCountInString(f.reason); length > v1alpha1.MaxReason {
		p.Infof("warning: --reason: has %d characters, and is cut after %d", length, v1alpha1.MaxReason)
	}
	if attribution.Storable(v1alpha1.Attribution{Link: f.link}).Link != f.link { // the value can contain a password
		p.Infof("warning: --link: ignored: must be an http or https URL without credentials, of at most %d characters", v1alpha1.MaxLink)
	}
}

// Declared returns what the flags and the environment say about the caller.
func (f *AttributionFlags) Declared() v1alpha1.Attribution {
	a := attribution.Storable(attribution.FromEnvironment(os.Getenv))
	given := attribution.Storable(v1alpha1.Attribution{Reason: f.reason, Link: f.link})
	a.Reason = cmp.Or(given.Reason, a.Reason)
	a.Link = cmp.Or(given.Link, a.Link)
	return a
}

// identityTimeout limits the request for the caller's username where that only describes a hold.
const identityTimeout = 2 * time.Second

// Attribution returns the result of Declared, plus the authenticated username if the API server reports one.
func (f *AttributionFlags) Attribution(ctx context.Context, c *cli.Cluster) v1alpha1.Attribution {
	return f.attributionWithin(ctx, c, identityTimeout)
}

func (f *AttributionFlags) attributionWithin(ctx context.Context, c *cli.Cluster, timeout time.Duration) v1alpha1.Attribution {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	a := f.Declared()
	if api, err := authenticationclient.NewForConfig(c.Config); err == nil { // it needs no discovery, which would ignore ctx
		if review, err := api.SelfSubjectReviews().Create(ctx, &authenticationv1.SelfSubjectReview{}, metav1.CreateOptions{}); err == nil {
			a.User = review.Status.UserInfo.Username
		}
	}
	return request.BoundedAttribution(a)
}
