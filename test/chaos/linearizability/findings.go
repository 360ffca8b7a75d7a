package linearizability

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// These failures of progress each have one safeguard that prevents them.
var (
	errLeaseRemains = errors.New("a leased hold has not expired")
	errNoLeader     = errors.New("no replica of the controller has become the leader")
)

// findings are the failed checks of one run, by category.
type findings struct {
	// safety has violations of exclusion, fencing or run-once, and of the order of the stored queue.
	safety []string
	// progress lists the requests and holds that remained after the run.
	progress []string
	// idle lists the requests that waited for free locks in the fault-free phase.
	idle []string
	// timing has the other missed time bounds, which a busy machine can cause.
	timing []string
	// incomplete has the checks that reached no result.
	incomplete []string
}

func (f findings) all() []string {
	return slices.Concat(f.safety, f.progress, f.idle, f.timing, f.incomplete)
}

// verdict returns one line that names the most serious kind of finding, or "" if there is none.
func (f findings) verdict() string {
	for _, kind := range []struct {
		name  string
		found []string
	}{
		{"SAFETY VIOLATION", f.safety},
		{"no safety violation, but no progress", f.progress},
		{"no safety violation, but a lost wakeup", f.idle},
		{"incomplete check", f.incomplete},
		{"no safety violation, only a missed time bound", f.timing},
	} {
		if len(kind.found) > 0 {
			first, _, _ := strings.Cut(kind.found[0], "\n")
			return fmt.Sprintf("%s (%d): %.300s", kind.name, len(kind.found), first)
		}
	}
	return ""
}
