package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/distlock-dev/distlock/internal/grammar"
)

// CheckArguments checks the number of arguments against the command's Use, such as revoke NAME [OWNER].
func CheckArguments(cmd *cobra.Command, args []string) error {
	names := strings.Fields(cmd.Use)[1:]
	switch {
	case len(args) < len(names) && !strings.HasPrefix(names[len(args)], "["):
		return fmt.Errorf("%s: missing: %s", strings.TrimSuffix(names[len(args)], "..."), cmd.UseLine())
	case len(args) <= len(names) || strings.Contains(cmd.Use, "..."):
		return nil
	case cmd.ArgsLenAtDash() > 0:
		return fmt.Errorf("%q: only run takes a command: kubectl distlock run NAME -- COMMAND", args[len(names)])
	}
	return fmt.Errorf("%q: unexpected argument; usage: %s", args[len(names)], cmd.UseLine())
}

// resources lists the accepted spellings of each kind in an argument.
var resources = map[string][]string{
	"DistLock":  {"distlock", "distlocks", "dl"},
	"LockClaim": {"lockclaim", "lockclaims", "lc"},
	"Job":       {"job", "jobs"},
}

// NameOfKind returns the object name in an argument of the form NAME or KIND/NAME. It fails for another kind.
func NameOfKind(kind, argument, given string) (string, error) {
	name := given
	if resource, after, found := strings.Cut(given, "/"); found {
		resource, _, _ = strings.Cut(strings.ToLower(resource), ".")
		name = after
		if !slices.Contains(resources[kind], resource) || strings.Contains(name, "/") {
			name = ""
		}
	}
	if name == "" {
		return "", UsageError("%s: %q is not the name of a %s. To find one, run kubectl get %ss; to select a namespace, use -n",
			argument, given, kind, strings.ToLower(kind))
	}
	for one := range strings.SplitSeq(name, ",") { // possibly a list of locks
		if len(validation.IsDNS1123Subdomain(strings.TrimSpace(one))) == 0 {
			continue
		}
		rule := "use up to 253 lowercase letters, digits, - and dots, and begin and end with a letter or digit"
		if kind == "DistLock" && strings.Contains(one, ".") {
			rule += "; for the name of a per-key lock, run kubectl distlock key PARENT KEY"
		}
		return "", UsageError("%s: %q cannot be the name of a %s: %s", argument, one, kind, rule)
	}
	return grammar.CanonicalList(name), nil
}
