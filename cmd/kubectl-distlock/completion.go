package main

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// completionTime is how long the shell may have to wait.
const completionTime = 3 * time.Second

const noFiles = cobra.ShellCompDirectiveNoFileComp

// complete makes a completion from a function that finds all possible words. An error
// completes nothing.
func (p *plugin) complete(find func(ctx context.Context, c *cluster, args []string) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTime)
		defer cancel()
		c, err := p.connect()
		if err != nil {
			return nil, noFiles
		}
		words, err := find(ctx, c, args)
		if err != nil {
			return nil, noFiles
		}
		return slices.DeleteFunc(words, func(s string) bool {
			return !strings.HasPrefix(s, begun) || slices.Contains(args, s)
		}), noFiles
	}
}

// completeLocks completes the names of this many locks; -1 means any number.
func (p *plugin) completeLocks(most int) cobra.CompletionFunc {
	return p.complete(func(ctx context.Context, c *cluster, args []string) ([]string, error) {
		if most >= 0 && len(args) >= most {
			return nil, nil
		}
		locks := &v1alpha1.DistLockList{}
		err := c.List(ctx, locks, client.InNamespace(c.namespace))
		return namesIn(locks), err
	})
}

// completeHolders completes a lock, and then one of its holders.
func (p *plugin) completeHolders(cmd *cobra.Command, args []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) != 1 {
		return p.completeLocks(1)(cmd, args, begun)
	}
	return p.complete(func(ctx context.Context, c *cluster, args []string) ([]string, error) {
		l, err := c.lock(ctx, args[0])
		if err != nil {
			return nil, err
		}
		return holderNames(diagnosis.Usages{}.Of(l)), nil
	})(cmd, args, begun)
}

// completeClaims completes a claim that acquire made.
func (p *plugin) completeClaims(cmd *cobra.Command, args []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, noFiles
	}
	return p.complete(func(ctx context.Context, c *cluster, _ []string) ([]string, error) {
		claims := &v1alpha1.LockClaimList{}
		err := c.List(ctx, claims, client.InNamespace(c.namespace))
		claims.Items = slices.DeleteFunc(claims.Items, func(claim v1alpha1.LockClaim) bool { return claim.Annotations[attemptAnnotation] == "" })
		return namesIn(claims), err
	})(cmd, args, begun)
}

func (p *plugin) completeWaitingJobs(cmd *cobra.Command, args []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return p.complete(func(ctx context.Context, c *cluster, _ []string) ([]string, error) {
		jobs, err := c.waitingJobs(ctx, client.InNamespace(c.namespace))
		return namesIn(&batchv1.JobList{Items: jobs}), err
	})(cmd, args, begun)
}

// completeKubectlFlags completes the flags that all kubectl commands have.
func (p *plugin) completeKubectlFlags(root *cobra.Command) {
	_ = root.RegisterFlagCompletionFunc("namespace", p.complete(func(ctx context.Context, c *cluster, _ []string) ([]string, error) {
		namespaces := &corev1.NamespaceList{}
		err := c.List(ctx, namespaces)
		return namesIn(namespaces), err
	}))
	for flag, names := range map[string]func(clientcmdapi.Config) []string{
		"context": func(c clientcmdapi.Config) []string { return slices.Sorted(maps.Keys(c.Contexts)) },
		"cluster": func(c clientcmdapi.Config) []string { return slices.Sorted(maps.Keys(c.Clusters)) },
		"user":    func(c clientcmdapi.Config) []string { return slices.Sorted(maps.Keys(c.AuthInfos)) },
	} {
		_ = root.RegisterFlagCompletionFunc(flag, func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			config, err := p.kubectlFlags.ToRawKubeConfigLoader().RawConfig()
			if err != nil {
				return nil, noFiles
			}
			return names(config), noFiles
		})
	}
}

// namesIn returns the names of the objects in a list.
func namesIn(list runtime.Object) (names []string) {
	_ = meta.EachListItem(list, func(o runtime.Object) error {
		names = append(names, o.(client.Object).GetName())
		return nil
	})
	return names
}
