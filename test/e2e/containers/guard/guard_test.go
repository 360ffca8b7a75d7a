package guard

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// The guard records two holders that work at the same time.
func TestGuard_RecordsOverlap(t *testing.T) {
	dir := t.TempDir()
	first, err := Enter(dir, "ledger", "first", 7)
	must(t, err)
	second, err := Enter(dir, "ledger", "second", 7)
	must(t, err)
	other, err := Enter(dir, "other", "other", 7)
	must(t, err)
	must(t, other.Leave())
	must(t, first.Leave())
	must(t, second.Leave())
	third, err := Enter(dir, "ledger", "third", 8)
	must(t, err)
	must(t, third.alone.Close()) // as the kernel does for a killed process
	fourth, err := Enter(dir, "ledger", "fourth", 9)
	must(t, err)
	must(t, fourth.Note(Told))

	log, err := os.Open(filepath.Join(dir, LogFile))
	must(t, err)
	t.Cleanup(func() { _ = log.Close() })
	entries, err := Read(log)
	must(t, err)
	var got []string
	for i, e := range entries {
		got = append(got, e.Who+" "+e.What)
		if i > 0 && e.At < entries[i-1].At {
			t.Errorf("%+v before %+v", entries[i-1], e)
		}
	}
	want := []string{"first began", "second overlap", "other began", "other ended", "first ended", "second ended", "third began", "fourth began", "fourth told"}
	if !slices.Equal(got, want) {
		t.Errorf("written down: %q, want %q", got, want)
	}
	for token, want := range map[int64]int{6: 0, 7: 2, 8: 1} {
		if n, err := Runs(dir, "ledger", token); n != want || err != nil {
			t.Errorf("%d runs with token %d (%v), want %d", n, token, err, want)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
