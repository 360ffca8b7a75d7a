package supervisor

// PipelineJob identifies the processes of a job in a CI system, which its runner has started. They are those that began
// after this process and have the job's mark in their environment, together with their descendants.
//
// Three kinds of process are left alone, together with their descendants: a daemon, which has no parent in the job and
// is in another session than the runner; a process that gives the mark's variable another value; and one that has the
// variable Except. However, a step of GitHub's own runner is stopped with its descendants even if it has another value.
type PipelineJob struct {
	// Mark is an entry of the environment, NAME=VALUE, that only this job has.
	Mark string
	// Runner is the ID of the process that starts the job's commands.
	Runner int
	// IsScript is true if Runner is the job's own shell, which is stopped too. Otherwise Runner survives, and starts one
	// step after another, as in GitHub Actions.
	IsScript bool
	// Except is the name of a variable, or empty.
	Except string
}
