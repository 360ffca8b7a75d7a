package events

// The reasons of the events. Each has a section in docs/operations.md. The last two are on
// the controller's pod, all others on Jobs, CronJobs and DistLocks.
const (
	Granted         = "LockGranted"
	Waiting         = "WaitingForLock"
	LockNotFound    = "LockNotFound"
	Closed          = "LockClosed"
	HeldUp          = "LockHeldUp"
	TooManyPermits  = "TooManyPermits"
	BadRequest      = "BadLockRequest"
	Skipped         = "LockSkipped"
	AlreadyDone     = "AlreadyDone"
	Superseded      = "Superseded"
	Revoked         = "LockRevoked"
	Expired         = "LeaseExpired"
	Refused         = "JobUpdateRefused"
	RunsWithoutLock = "RunningWithoutLock"
	QuotaBypassed   = "QuotaBypassed"
	Paused          = "LockPaused"
	Resumed         = "LockResumed"
	HubUnavailable  = "HubUnavailable"
	HubAvailable    = "HubAvailable"
	TakenIn         = "TakenIn"
	NotTakenIn      = "NotTakenIn"
	PoliciesFaulty  = "PoliciesFaulty"
	PoliciesSound   = "PoliciesSound"
)
