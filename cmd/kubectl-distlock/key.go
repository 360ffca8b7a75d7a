package main

import (
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/distlock-dev/distlock/internal/protocol"
)

func (p *plugin) keyCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "key PARENT KEY",
		Short: "Print the name of the per-key lock for any string",
		Long: `Print the name of the per-key lock for any string, such as an order ID or an email address. Use the
name in a Job's annotation or with other subcommands. This does not contact the cluster.`,
		Example: examples(`
			kubectl distlock key orders user:42
			kubectl distlock describe "$(kubectl distlock key orders user:42)"`),
		Args:              checkArguments,
		ValidArgsFunction: p.completeLocks(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p.understood = true
			parent, err := nameOfKind("DistLock", "PARENT", args[0])
			if err != nil {
				return err
			}
			name, err := namesForKey(parent, args[1])
			if err != nil {
				return err
			}
			warnIfEmpty(cmd, args[1])
			return p.print("%s", name)
		},
	}
}

// namesForKey maps comma-separated parents to their locks for a key.
func namesForKey(parents, key string) (string, error) {
	names := protocol.LockNames(parents)
	for i, parent := range names {
		if names[i] = protocol.KeyName(parent, key); len(names[i]) > validation.DNS1123SubdomainMaxLength {
			return "", usageError("DistLock %q: the name is too long to append this key: use at most 180 characters", parent)
		}
	}
	return strings.Join(names, ","), nil
}

// keyFlag is the flag --key. The empty string is a valid key.
type keyFlag struct{ key *string }

func (f *keyFlag) addKey(cmd *cobra.Command) {
	cmd.Flags().Func("key", "Acquire the per-key lock of NAME for this `string`, such as an order ID.", func(key string) error {
		warnIfEmpty(cmd, key)
		f.key = &key
		return nil
	})
}

// lockName returns the comma-separated locks that NAME and --key select.
func (f *keyFlag) lockName(argument string) (string, error) {
	name, err := nameOfKind("DistLock", "NAME", argument)
	if err != nil || f.key == nil {
		return name, err
	}
	return namesForKey(name, *f.key)
}

func warnIfEmpty(cmd *cobra.Command, key string) {
	if key == "" {
		cmd.PrintErrln("distlock: warning: the key is empty; check that its shell variable is set")
	}
}
