package linearizability

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// searchTimeout limits the search for a linearization.
const searchTimeout = 5 * time.Minute

// checkHistory adds every violation to found, and prints a summary.
func (s *testbed) checkHistory(t *testing.T, injected []injected, found findings) findings {
	t.Helper()
	turns, err := history.Read(s.histories)
	fixture.Must(t, err)
	registers, err := s.checkRegister(t)
	fixture.Must(t, err)
	versions, err := readStoredVersions(t.Context(), s.EtcdURL(), s.namespace)
	fixture.Must(t, err)
	each := turnsByLock(turns, slots)
	checked, unordered, undecided := s.order(t, withSlots(each))
	found.incomplete = append(found.incomplete, undecided...)
	found.safety = slices.Concat(unordered, checkNoOverlap(withSlots(each), capacity), checkSlots(each, slots), checkNoEarlyEnd(turns), checkRegister(turns, registers),
		checkRunOnce(append(turnsOfJobs(versions), turns...)), invariants.Check(versions))
	classes, processes := map[string]int{}, map[string]bool{}
	for _, i := range injected {
		classes[i.class]++
		t.Logf("%6s to %6s: %s", time.Duration(i.began-injected[0].began).Round(100*time.Millisecond), time.Duration(i.ended-injected[0].began).Round(100*time.Millisecond), i.class)
	}
	granted, several, local := 0, 0, 0
	for _, turn := range turns {
		processes[turn.Process] = true
		if turn.Granted != 0 {
			granted++
			if history.IsMultiLock(turn.Lock) {
				several++
			}
			if turn.Local != 0 {
				local++
			}
		}
	}
	s.checkTiming(t, newTimeline(versions, s.ticks), turns, injected, &found)
	logBursts(t, turns)
	inSessions, opened := countSessionHolds(versions)
	t.Logf("%d holds were bound to %d sessions", inSessions, opened)
	if inSessions == 0 {
		found.incomplete = append(found.incomplete, noSessions)
	}
	if len(injected) == 0 {
		found.incomplete = append(found.incomplete, "no fault was injected: check -faults.only and -faults.time")
	}
	requests, kinds := faults.Injected(s.proxies...)
	t.Logf("%d processes were granted %d of %d requests, including %d multi-lock and %d local turns; %d versions were stored",
		len(processes), granted, len(turns), several, local, len(versions))
	t.Logf("%d requests failed: %s; by the administrator: %s", requests, kinds, s.admin)
	t.Logf("seed %d: %d operations, %d violations, %d faults: %v", s.seed, checked, len(found.all()), len(injected), classes)
	return found
}

func logBursts(t *testing.T, turns []*history.Turn) {
	t.Helper()
	granted := map[bool]int{}
	for _, turn := range turns {
		if turn.Lock == history.BurstLock {
			granted[turn.Granted != 0]++
		}
	}
	t.Logf("in bursts, %d requests were granted and %d were not", granted[true], granted[false])
}

// checkTiming checks waiting times and order, and prints how much the machine's load has limited that.
func (s *testbed) checkTiming(t *testing.T, l *timeline, turns []*history.Turn, injected []injected, found *findings) {
	t.Helper()
	recoveries := l.recoveries(turns, injected)
	t.Logf("longest time that a lock with waiters stayed free after each fault class: %v", recoveries)
	found.timing = checkRecoveryTimes(recoveries)
	if s.faultFree.to == 0 { // the run has failed before
		return
	}
	found.idle = l.checkProgress(turns, s.faultFree.from)
	found.incomplete = append(found.incomplete, l.checkJudgedTime(s.faultFree)...)
	found.timing = append(found.timing, l.checkOrder(turnsByLock(turns, nil), s.faultFree.from)...)
	var slowest, idle time.Duration
	for _, write := range s.ticks {
		if write.overlaps(s.faultFree) {
			slowest = max(slowest, write.length())
		}
	}
	for _, turn := range turns {
		if !turn.Job {
			total, _ := l.idle(turn, turns, s.faultFree)
			idle = max(idle, total)
		}
	}
	t.Logf("in the fault-free phase, a write took at most %s, and a lock with waiters stayed free for at most %s", slowest, idle)
	t.Logf("waiting times were checked during %s of its %s", l.judgedTime(s.faultFree), s.faultFree.length())
}

// order searches for a linearization of the processes' observations.
func (s *testbed) order(t *testing.T, turns []*history.Turn) (checked int, broken, undecided []string) {
	t.Helper()
	for object, all := range operations(turns, capacity) {
		checked += len(all)
		result := porcupine.CheckOperationsTimeout(model, all, searchTimeout)
		if result == porcupine.Ok {
			continue
		}
		if result == porcupine.Unknown {
			undecided = append(undecided, fmt.Sprintf("%s: the search for an order did not finish within %s", object, searchTimeout))
			continue
		}
		picture := filepath.Join(t.ArtifactDir(), object+".html")
		broken = append(broken, fmt.Sprintf("%s: no order explains what the processes saw: %s; see %s", object, result, picture))
		_, info := porcupine.CheckOperationsVerbose(model, all, searchTimeout) // this takes much longer
		fixture.Must(t, porcupine.VisualizePath(model, info, picture))
	}
	return checked, broken, undecided
}

// checkRegister checks the registers, and returns the writes that they have accepted.
func (s *testbed) checkRegister(t *testing.T) (map[string][]entry, error) {
	t.Helper()
	db, err := sql.Open("pgx", s.registers)
	if err != nil {
		return nil, err
	}
	defer func() { _ = db.Close() }()
	rows, err := db.QueryContext(t.Context(), "SELECT register, token, value FROM journal ORDER BY register, n")
	if err != nil {
		return nil, fmt.Errorf("reading the journal: %w", err)
	}
	defer func() { _ = rows.Close() }()
	all := map[string][]entry{}
	for rows.Next() {
		var name string
		var e entry
		if err := rows.Scan(&name, &e.token, &e.value); err != nil {
			return nil, err
		}
		all[name] = append(all[name], e)
	}
	return all, rows.Err()
}
