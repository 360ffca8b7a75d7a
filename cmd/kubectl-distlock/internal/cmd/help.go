package cmd

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// usageTemplate is the part of a command's help that follows its description. As in kubectl, it leaves the connection
// flags, which are those of the root command, to the subcommand options.
const usageTemplate = `Usage:{{if .HasParent}}
 {{end}} {{if .Runnable}}{{.UseLine}}{{else}}{{.CommandPath}} [command]{{end}}
{{- if .Aliases}}

Aliases:
  {{.NameAndAliases}}
{{- end}}
{{- if .HasExample}}

Examples:
{{.Example}}
{{- end}}
{{- range $group := .Groups}}

{{.Title}}
{{- range $.Commands}}{{if and (eq .GroupID $group.ID) (or .IsAvailableCommand (eq .Name "help"))}}
  {{rpad .Name .NamePadding}} {{.Short}}
{{- end}}{{end}}
{{- end}}
{{- if .HasParent}}
{{- if .HasAvailableSubCommands}}

Available Commands:
{{- range .Commands}}
  {{rpad .Name .NamePadding}} {{.Short}}
{{- end}}
{{- end}}

Flags:
{{.LocalFlags.FlagUsages | trimTrailingWhitespaces}}
{{- with index .Annotations "` + cli.ExitCodesAnnotation + `"}}

Exit codes:
{{.}}
{{- end}}

For the details, see ` + remedy.Manual + `reference/kubectl.md
{{- else}}
{{end}}
Use "kubectl distlock options" for the flags that every command accepts, such as -n and --context.
`

func optionsCommand(p *cli.Plugin) *cobra.Command {
	return &cobra.Command{
		Use:     "options",
		Short:   "Print the flags that every command accepts",
		Example: cli.Examples(`kubectl distlock options`),
		Args:    cli.CheckArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			p.Parsed = true
			return p.Printf("Every command accepts these flags:\n\n%s", strings.TrimRight(cmd.Root().PersistentFlags().FlagUsages(), "\n"))
		},
	}
}
