package history

import (
	"fmt"
	"strings"
	"time"
)

// Desk is the lock at which the goroutines of a process take local turns.
const Desk = "desk"

// IsHeldForLong reports whether all turns at a lock are long, so that its holds join sessions.
func IsHeldForLong(lock string) bool { return strings.HasPrefix(lock, "long") }

// Several reports whether somebody asks for several locks. Their names are separated by commas.
func Several(locks string) bool { return strings.Contains(locks, ",") }

// Ahead returns by how much a request goes before others, or zero. Who wants several locks stands
// aside for five minutes. So it would hardly get those that others want alone.
func Ahead(locks string) time.Duration {
	if Several(locks) && strings.HasPrefix(locks, "lock") {
		return 10 * time.Minute
	}
	return 0
}

// Works is the lock under which everything is done only once.
const Works = "works"

// Work returns the name of the work that is to be done now under a lock, or "" if that may be
// done again. All who ask within a few seconds are to do the same.
func Work(lock string) string {
	if lock != Works {
		return ""
	}
	return fmt.Sprint("work", Now()/int64(5*time.Second))
}
