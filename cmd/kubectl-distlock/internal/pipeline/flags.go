package pipeline

import (
	"github.com/spf13/cobra"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/supervisor"
)

// postStepVariable is in the environment of the GitHub action's post step, which releases the lock.
const postStepVariable = "STATE_keeper"

// Flags are the flags of extend that select a job to stop. They are hidden, because only the action and the template use
// them. The value of each is the job's mark, as NAME=VALUE.
type Flags struct {
	stopSteps  string
	stopScript string
}

// Add registers the flags.
func (f *Flags) Add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.stopSteps, "stop-steps", "", "Stop the steps that --while-pid starts with this environment entry before the hold ends.")
	cmd.Flags().StringVar(&f.stopScript, "stop-script", "", "Stop --while-pid and the processes with this environment entry before the hold ends.")
	utilruntime.Must(cmd.Flags().MarkHidden("stop-steps"))
	utilruntime.Must(cmd.Flags().MarkHidden("stop-script"))
}

// SelectsJob reports whether one of the flags is set.
func (f *Flags) SelectsJob() bool { return f.stopSteps != "" || f.stopScript != "" }

// Job returns the selected job. runner is the ID of the process that starts its commands.
func (f *Flags) Job(runner int) supervisor.PipelineJob {
	if f.stopScript != "" {
		return supervisor.PipelineJob{Mark: f.stopScript, Runner: runner, IsScript: true}
	}
	return supervisor.PipelineJob{Mark: f.stopSteps, Runner: runner, Except: postStepVariable}
}
