package quorum_test

import (
	"context"
	"flag"
	"fmt"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var (
	seeds   = flag.Int("quorum.seeds", 2, "how many runs with faults, each with another seed")
	trouble = flag.Duration("quorum.trouble", 15*time.Second, "how long clusters and programs fail in each run")
)

// Programs at three sites share a quorum lock while links are cut, API servers are killed, and programs are frozen and
// killed. Holds must never overlap, tokens must increase, and each program must get the lock after the faults end.
func TestQuorum_NoOverlapUnderRandomFaults(t *testing.T) {
	// not parallel: it kills API servers
	for seed := range *seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			name, dir := newLock(t), t.TempDir()
			programs := make([]*program, 3)
			for i := range programs {
				programs[i] = newProgram(t, dir, name, i)
			}
			defer func() {
				for i, p := range programs {
					if t.Failed() {
						t.Logf("program %d:\n%s", i, p.records(t))
					}
				}
			}()
			counts := injectFaults(t, programs, faults.NewRand(uint64(seed), 1))
			for _, p := range programs {
				before := p.holdCount(t)
				fixture.Until(t, "held again by each program", func() bool { return p.holdCount(t) > before })
			}
			records := make([]string, len(programs))
			for i, p := range programs {
				p.Kill()
				records[i] = p.records(t)
			}
			wrong, turns := checkRecords(records...)
			for _, what := range wrong {
				t.Error(what)
			}
			t.Logf("seed %d: %s; %d turns", seed, counts, turns)
		})
	}
}

// injectFaults injects random faults, recovers from all of them, and returns a summary.
func injectFaults(t *testing.T, programs []*program, random *faults.Rand) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), *trouble)
	defer cancel()
	var cuts, cutOff, freezes, kills, restarts, silences int
	var healing sync.WaitGroup
	later := func(heal func()) {
		lasts := random.Duration(2 * lease)
		healing.Go(func() {
			faults.Pause(t.Context(), lasts)
			heal()
		})
	}
	for faults.Pause(ctx, random.Duration(time.Second)) {
		p, i := programs[random.IntN(len(programs))], random.IntN(len(members))
		switch random.IntN(7) {
		case 0, 1:
			cuts++
			p.links[i].Cut(true)
			later(func() { p.links[i].Cut(false) })
		case 2:
			cutOff++
			for _, p := range programs {
				p.links[i].Cut(true)
				later(func() { p.links[i].Cut(false) })
			}
		case 3:
			freezes++
			fixture.Must(t, p.Signal(syscall.SIGSTOP))
			frozen := p.Process
			later(func() { _ = frozen.Signal(syscall.SIGCONT) }) // it may have been killed
		case 4:
			kills++
			p.Kill()
			p.start(t)
		case 5:
			restarts++
			members[i].APIServer.Kill()
			fixture.Must(t, members[i].APIServer.Start(t.Context()))
		case 6:
			silences++
			fixture.Must(t, members[i].APIServer.Pause()) // it accepts connections but does not respond
			faults.Pause(ctx, random.Duration(2*lease))
			fixture.Must(t, members[i].APIServer.Resume())
		}
	}
	healing.Wait()
	return fmt.Sprintf("%d links and %d clusters cut off, %d programs frozen and %d killed, %d API servers killed and %d silent",
		cuts, cutOff, freezes, kills, restarts, silences)
}
