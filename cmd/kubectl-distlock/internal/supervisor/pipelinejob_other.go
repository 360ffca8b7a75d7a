//go:build !linux

package supervisor

// CanStopPipelineJobs returns false: the environment of other processes cannot be read.
func CanStopPipelineJobs() bool { return false }

// JobStop is supported only on Linux.
type JobStop struct{}

// Terminate signals nothing.
func (PipelineJob) Terminate() *JobStop { return &JobStop{} }

// Advance returns false.
func (*JobStop) Advance() (isRunning bool) { return false }

// TerminateWorkers signals nothing.
func (*JobStop) TerminateWorkers() {}

// ResumeShells signals nothing.
func (*JobStop) ResumeShells() {}

// KillOrdinarySteps signals nothing.
func (*JobStop) KillOrdinarySteps() {}

// Kill signals nothing.
func (*JobStop) Kill() {}
