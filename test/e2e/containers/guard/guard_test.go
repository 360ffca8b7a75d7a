package guard

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The guard records two holders that work at the same time.
func TestGuard_RecordsOverlap(t *testing.T) {
	dir := t.TempDir()
	first, err := Enter(dir, "ledger", "first", 7)
	fixture.Must(t, err)
	second, err := Enter(dir, "ledger", "second", 7)
	fixture.Must(t, err)
	other, err := Enter(dir, "other", "other", 7)
	fixture.Must(t, err)
	fixture.Must(t, other.Leave())
	fixture.Must(t, first.Leave())
	fixture.Must(t, second.Leave())
	third, err := Enter(dir, "ledger", "third", 8)
	fixture.Must(t, err)
	fixture.Must(t, third.lockFile.Close()) // as the kernel does for a killed process
	fourth, err := Enter(dir, "ledger", "fourth", 9)
	fixture.Must(t, err)
	fixture.Must(t, fourth.Record(Signaled))

	log, err := os.Open(filepath.Join(dir, LogFile))
	fixture.Must(t, err)
	t.Cleanup(func() { _ = log.Close() })
	entries, err := Read(log)
	fixture.Must(t, err)
	var got []string
	for i, e := range entries {
		got = append(got, e.Pod+" "+e.Event)
		if i > 0 && e.At < entries[i-1].At {
			t.Errorf("%+v before %+v", entries[i-1], e)
		}
	}
	want := []string{"first began", "second overlap", "other began", "other ended", "first ended", "second ended", "third began", "fourth began", "fourth signaled"}
	if !slices.Equal(got, want) {
		t.Errorf("written down: %q, want %q", got, want)
	}
	for token, want := range map[int64]int{6: 0, 7: 2, 8: 1} {
		if n, err := Runs(dir, "ledger", token); n != want || err != nil {
			t.Errorf("%d runs with token %d (%v), want %d", n, token, err, want)
		}
	}
}
