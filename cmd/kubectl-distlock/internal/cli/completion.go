package cli

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// completionTimeout limits how long shell completion waits for the API server.
const completionTimeout = 3 * time.Second

// NoFiles disables the completion of file names.
const NoFiles = cobra.ShellCompDirectiveNoFileComp

// Complete returns a completion that filters the candidates from find. After an error it offers none.
func (p *Plugin) Complete(find func(ctx context.Context, c *Cluster, args []string) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		c, err := p.Connect()
		if err != nil {
			return nil, NoFiles
		}
		words, err := find(ctx, c, args)
		if err != nil {
			return nil, NoFiles
		}
		return slices.DeleteFunc(words, func(s string) bool {
			return !strings.HasPrefix(s, begun) || slices.Contains(args, s)
		}), NoFiles
	}
}

// CompleteLocks completes up to the given number of lock names, or any number for -1.
func (p *Plugin) CompleteLocks(most int) cobra.CompletionFunc {
	return p.Complete(func(ctx context.Context, c *Cluster, args []string) ([]string, error) {
		if most >= 0 && len(args) >= most {
			return nil, nil
		}
		locks := &v1alpha1.DistLockList{}
		err := c.List(ctx, locks, client.InNamespace(c.Namespace))
		return NamesIn(locks), err
	})
}

// CompleteKubectlFlags completes the flags that all kubectl commands have.
func (p *Plugin) CompleteKubectlFlags(root *cobra.Command) {
	_ = root.RegisterFlagCompletionFunc("namespace", p.Complete(func(ctx context.Context, c *Cluster, _ []string) ([]string, error) {
		namespaces := &corev1.NamespaceList{}
		err := c.List(ctx, namespaces)
		return NamesIn(namespaces), err
	}))
	for flag, names := range map[string]func(clientcmdapi.Config) []string{
		"context": func(c clientcmdapi.Config) []string { return slices.Sorted(maps.Keys(c.Contexts)) },
		"cluster": func(c clientcmdapi.Config) []string { return slices.Sorted(maps.Keys(c.Clusters)) },
		"user":    func(c clientcmdapi.Config) []string { return slices.Sorted(maps.Keys(c.AuthInfos)) },
	} {
		_ = root.RegisterFlagCompletionFunc(flag, func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			config, err := p.KubectlFlags.ToRawKubeConfigLoader().RawConfig()
			if err != nil {
				return nil, NoFiles
			}
			return names(config), NoFiles
		})
	}
}

// NamesIn returns the names of the objects in a list.
func NamesIn(list runtime.Object) (names []string) {
	_ = meta.EachListItem(list, func(o runtime.Object) error {
		names = append(names, o.(client.Object).GetName())
		return nil
	})
	return names
}

// CompleteContexts completes the last name in a comma-separated list of kubeconfig contexts.
func (p *Plugin) CompleteContexts(_ *cobra.Command, _ []string, begun string) (found []cobra.Completion, _ cobra.ShellCompDirective) {
	config, err := p.KubectlFlags.ToRawKubeConfigLoader().RawConfig()
	if err != nil {
		return nil, NoFiles
	}
	before, last := begun[:strings.LastIndexByte(begun, ',')+1], begun[strings.LastIndexByte(begun, ',')+1:]
	for name := range config.Contexts {
		if strings.HasPrefix(name, last) && !slices.Contains(strings.Split(before, ","), name) {
			found = append(found, before+name)
		}
	}
	slices.Sort(found)
	return found, NoFiles | cobra.ShellCompDirectiveNoSpace
}
