package events

// The reasons of the events. Each has a section in docs/operations.md. The last two are on
// the controller's pod, all others on Jobs, CronJobs and DistLocks.
const (
	Granted            = "LockGranted"
	Waiting            = "WaitingForLock"
	LockNotFound       = "LockNotFound"
	Cooldown           = "LockClosed"
	Blocked            = "LockHeldUp"
	TooManyPermits     = "TooManyPermits"
	BadRequest         = "BadLockRequest"
	Skipped            = "LockSkipped"
	AlreadyDone        = "AlreadyDone"
	Superseded         = "Superseded"
	Revoked            = "LockRevoked"
	Expired            = "LeaseExpired"
	UpdateRejected     = "JobUpdateRefused"
	RunningWithoutLock = "RunningWithoutLock"
	QuotaBypassed      = "QuotaBypassed"
	Paused             = "LockPaused"
	Resumed            = "LockResumed"
	HubUnavailable     = "HubUnavailable"
	HubAvailable       = "HubAvailable"
	Adopted            = "TakenIn"
	AdoptionFailed     = "NotTakenIn"
	PoliciesFaulty     = "PoliciesFaulty"
	PoliciesRestored   = "PoliciesSound"
)
