package cli

import (
	"fmt"
	"regexp"
	"strings"

	"k8s.io/utils/ptr"
)

// Suggest returns a kubectl distlock command line that the user can paste. It repeats the flags that selected the
// cluster, the identity and the namespace. Put it at the end of a message.
func (p *Plugin) Suggest(args ...string) string {
	return p.SuggestKubectl(append([]string{"distlock"}, args...)...)
}

// SuggestKubectl is Suggest for any kubectl command.
func (p *Plugin) SuggestKubectl(args ...string) string {
	return "kubectl " + ShellWords(args) + p.namespaceFlag() + p.clusterFlags()
}

// kubectlCommand matches the beginning of a command in a remedy, and a namespace flag that follows it.
var kubectlCommand = regexp.MustCompile(`kubectl (distlock )?[a-z]+( -n )?`)

// Qualify adds the flags of Suggest to the commands in a remedy, which must not contain users' text. Commands other than
// kubectl distlock must name their namespace themselves.
func (p *Plugin) Qualify(remedy string) string {
	return kubectlCommand.ReplaceAllStringFunc(remedy, func(command string) string {
		if before, hasNamespace := strings.CutSuffix(command, " -n "); hasNamespace {
			return before + p.clusterFlags() + " -n "
		}
		if strings.HasPrefix(command, "kubectl distlock ") {
			command += p.namespaceFlag()
		}
		return command + p.clusterFlags()
	})
}

// PinContext makes Suggest and Qualify name the kubeconfig's context that Connect has used, even if no flag has selected it. It
// does nothing without such a context, as in a pod. It fails if the kubeconfig can't be read.
func (p *Plugin) PinContext() error {
	if ptr.Deref(p.KubectlFlags.Context, "") != "" {
		return nil
	}
	config, err := p.KubectlFlags.ToRawKubeConfigLoader().RawConfig() // the loader reads the files only once
	if err != nil {
		return fmt.Errorf("reading the current context: %w", err)
	}
	if config.Contexts[config.CurrentContext] != nil {
		p.KubectlFlags.Context = &config.CurrentContext
	}
	return nil
}

func (p *Plugin) namespaceFlag() string {
	return flagText("-n", ptr.Deref(p.KubectlFlags.Namespace, ""))
}

// clusterFlags omits credentials, because messages end up in logs.
func (p *Plugin) clusterFlags() string {
	f := p.KubectlFlags
	flags := []string{
		flagText("--kubeconfig", ptr.Deref(f.KubeConfig, "")),
		flagText("--context", ptr.Deref(f.Context, "")),
		flagText("--cluster", ptr.Deref(f.ClusterName, "")),
		flagText("--server", ptr.Deref(f.APIServer, "")),
		flagText("--user", ptr.Deref(f.AuthInfoName, "")),
		flagText("--as", ptr.Deref(f.Impersonate, "")),
	}
	for _, group := range ptr.Deref(f.ImpersonateGroup, nil) {
		flags = append(flags, flagText("--as-group", group))
	}
	return strings.Join(flags, "")
}

func flagText(name, value string) string {
	if value == "" {
		return ""
	}
	return " " + ShellWords([]string{name, value})
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9_@%+=:,./-]+$`)

// ShellWords quotes arguments for a POSIX shell.
func ShellWords(args []string) string {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = arg
		if !plainWord.MatchString(arg) {
			words[i] = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}
