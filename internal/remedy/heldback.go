package remedy

// Remedies for a Job that is held back, or should be.
const (
	ResumeJob         Remedy = "To let it request its lock: kubectl distlock resume -n %s job/%s"
	ClearHeldBackRuns Remedy = "Remove spec.jobTemplate.spec.suspend from the CronJob if it still has that field. Then delete each run, or resume it, as in: kubectl distlock resume -n %s job/%s"
)
