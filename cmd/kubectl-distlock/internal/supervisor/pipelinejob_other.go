//go:build !linux

package supervisor

// CanStopPipelineJobs returns false: the environment of other processes cannot be read.
func CanStopPipelineJobs() bool { return false }

// JobStop is supported only on Linux.
type JobStop struct{}

// Terminate signals nothing.
func (PipelineJob) Terminate() *JobStop { return &JobStop{} }

// KillNextStep signals nothing.
func (*JobStop) KillNextStep() {}

// Kill signals nothing.
func (*JobStop) Kill() {}

// HasFailed returns false.
func (*JobStop) HasFailed() bool { return false }

// IsRunning returns false.
func (*JobStop) IsRunning() bool { return false }
