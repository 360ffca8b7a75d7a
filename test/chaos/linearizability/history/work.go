package history

import (
	"fmt"
	"strings"
	"time"
)

// LocalTurnsLock is the lock that is used with local turns.
const LocalTurnsLock = "desk"

// BurstLock is the semaphore that gets bursts of Shared or Exclusive requests with short deadlines.
const BurstLock = "sale"

// SlotsLock is the lock that has slots.
const SlotsLock = "devices"

// WorkerLabel marks each LockClaim that a worker creates itself with the name of that worker.
const WorkerLabel = "worker"

// HasLongHolds reports whether a lock's turns are long enough for its holds to join sessions.
func HasLongHolds(lock string) bool { return strings.HasPrefix(lock, "long") }

// IsMultiLock reports whether a request names several locks, separated by commas.
func IsMultiLock(locks string) bool { return strings.Contains(locks, ",") }

// Ahead returns how far a request is moved ahead, or zero. Without it, a multi-lock request would yield to single
// requests for five minutes.
func Ahead(locks string) time.Duration {
	if IsMultiLock(locks) && strings.HasPrefix(locks, "lock") {
		return 10 * time.Minute
	}
	return 0
}

// RunOnceLock is the lock that is used for run-once work.
const RunOnceLock = "works"

// Work returns the current run-once work of a lock, or "" if it has none. Requests within a few seconds get the same
// name.
func Work(lock string) string {
	if lock != RunOnceLock {
		return ""
	}
	return fmt.Sprint("work", Now()/int64(5*time.Second))
}
