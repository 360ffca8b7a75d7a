package containers

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// log returns the entries that the processes have recorded, in time order.
func (s *nodeFixture) log() []guard.Entry {
	s.Helper()
	var all []guard.Entry
	for _, n := range s.nodes {
		text, err := n.Shell(s.Context(), "cat "+s.dir+"/"+guard.LogFile+" 2>/dev/null || true")
		fixture.Must(s, err)
		entries, err := guard.Read(strings.NewReader(text))
		fixture.Must(s, err)
		all = append(all, entries...)
	}
	slices.SortFunc(all, func(a, b guard.Entry) int { return cmp.Compare(a.At, b.At) })
	return slices.Compact(all) // two nodes may be the same machine
}

// matchEntry matches the log entries of pods whose names have the given prefix.
func matchEntry(what, who string) func(guard.Entry) bool {
	return func(e guard.Entry) bool { return e.Event == what && strings.HasPrefix(e.Pod, who) }
}

// awaitEntry waits for the nth matching log entry, and returns it.
func (s *nodeFixture) awaitEntry(n int, what, who string) guard.Entry {
	s.Helper()
	var log, found []guard.Entry
	if !fixture.Eventually(s, func() bool {
		log, found = s.log(), nil
		for _, e := range log {
			if matchEntry(what, who)(e) {
				found = append(found, e)
			}
		}
		return len(found) >= n
	}) {
		s.Fatalf("never written down %d times that %s %s; but %s", n, who, what, text(log))
	}
	return found[n-1]
}

// expectNoOverlap checks that no two processes worked under the same lock concurrently, and that tokens never
// decreased.
func (s *nodeFixture) expectNoOverlap() {
	s.Helper()
	log, last := s.log(), map[string]int64{}
	for _, e := range log {
		if e.Event == guard.Overlap {
			s.Errorf("%s overlapped another process: %s", e.Pod, text(log))
		}
		if e.Token < last[e.Lock] {
			s.Errorf("%s has a lower token than the one before it: %s", e.Pod, text(log))
		}
		last[e.Lock] = e.Token
	}
}

// processes returns the processes of a pod's containers.
func (s *nodeFixture) processes(pod string) []string {
	s.Helper()
	return processes(s.T, s.defaultNode, "STAGE="+s.ns, "HOSTNAME="+pod)
}

// processes returns the processes on a node whose environment has all the given entries, according to /proc.
func processes(t *testing.T, on node, environment ...string) []string {
	t.Helper()
	script := "for e in /proc/[0-9]*/environ; do true"
	for _, e := range environment {
		script += " && grep -qzxF '" + e + "' $e 2>/dev/null"
	}
	out, err := on.Shell(t.Context(), script+" && echo $e; done | cut -d/ -f3")
	fixture.Must(t, err)
	return strings.Fields(out)
}

// signal sends a signal to every process of a pod's containers. It returns the time on the
// clock of the log.
func (s *nodeFixture) signal(signal, pod string) time.Duration {
	s.Helper()
	pids := s.processes(pod)
	if len(pids) == 0 {
		s.Fatalf("pod %s has no process to send %s to", pod, signal)
	}
	now := s.logTime()
	_, err := s.defaultNode.Shell(s.Context(), "kill -"+signal+" "+strings.Join(pids, " "))
	fixture.Must(s, err)
	return now
}

// logTime returns the time on the clock of the log, to a hundredth of a second.
func (s *nodeFixture) logTime() time.Duration {
	s.Helper()
	out, err := s.defaultNode.Shell(s.Context(), "cut -d' ' -f1 /proc/uptime")
	fixture.Must(s, err)
	now, err := time.ParseDuration(strings.TrimSpace(out) + "s")
	fixture.Must(s, err)
	return now
}
