package history

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A process's log is parsed into its waits and holds.
func TestHistory_ParsedFromLog(t *testing.T) {
	dir := t.TempDir()
	r, err := NewRecorder(dir, "a")
	fixture.Must(t, err)
	for _, e := range []Event{
		{At: 1, Turn: 1, Type: Requested, Lock: "x", Permits: 2},
		{At: 2, Turn: 1, Type: Refused, Reason: "held"},
		{At: 3, Turn: 2, Type: Requested, Lock: "y"},
		{At: 4, Turn: 2, Type: Granted, Token: 7, Slots: "red,blue"},
		{At: 5, Turn: 2, Type: Confirmed, Until: 9},
		{At: 5, Turn: 2, Type: Confirmed, Until: 8},
		{At: 6, Turn: 2, Type: WriteStarted, Register: "y-red", Value: "1"},
		{At: 7, Turn: 2, Type: Written, Before: "0"},
		{At: 8, Turn: 2, Type: WriteStarted, Value: "2"},
		{At: 9, Turn: 2, Type: Written, Reason: StaleToken},
		{At: 10, Turn: 2, Type: WriteStarted, Value: "3"},
		{At: 11, Turn: 2, Type: Written, Reason: "the connection was cut"},
		{At: 12, Turn: 2, Type: ReleaseRequested},
		{At: 13, Turn: 2, Type: Released, Reason: NoSuchHold},
		{At: 14, Turn: 3, Type: Requested, Lock: "z", Work: "w"},
		{At: 15, Turn: 3, Type: Granted, Token: 8},
		{At: 16, Turn: 3, Type: ReleaseRequested, Work: "w"},
		{At: 17, Turn: 3, Type: Released},
		{At: 18, Turn: 4, Type: Requested, Lock: "z", Work: "w"},
		{At: 19, Turn: 4, Type: Refused, Reason: AlreadyDone},
	} {
		r.Record(e)
	}
	got, err := Read(dir)
	fixture.Must(t, err)
	want := []*Turn{
		{Name: "a-1-1", Process: "a-1", Lock: "x", Permits: 2, Requested: 1, Refused: 2},
		{Name: "a-1-2", Process: "a-1", Lock: "y", Requested: 3, Granted: 4, Token: 7, Slots: []string{"red", "blue"}, Until: 9, ReleaseStarted: 12, Gone: 13, Writes: []Write{
			{Called: 6, Returned: 7, Register: "y-red", Value: "1", Before: "0", Outcome: Accepted},
			{Called: 8, Returned: 9, Value: "2", Outcome: Rejected},
			{Called: 10, Value: "3"},
		}},
		{Name: "a-1-3", Process: "a-1", Lock: "z", Work: "w", Requested: 14, Granted: 15, Token: 8, ReleaseStarted: 16, Done: 16, Noted: 17, Slots: []string{}},
		{Name: "a-1-4", Process: "a-1", Lock: "z", Work: "w", Requested: 18, Refused: 19, Known: 19},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// Only the last line of a process's log can be truncated.
func TestHistory_OnlyLastLineMayBeTruncated(t *testing.T) {
	for text, fine := range map[string]bool{
		"{\"turn\":1,\"what\":\"asks\"}\n{\"turn":                                      true,
		"{\"turn\":1,\"what\":\"asks\"}\n{\"turn\n{\"turn\":1,\"what\":\"refused\"}\n": false,
	} {
		dir := t.TempDir()
		fixture.Must(t, os.WriteFile(filepath.Join(dir, "a-1.jsonl"), []byte(text), 0o600))
		if _, err := Read(dir); (err == nil) != fine {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// A restarted worker counts as another process.
func TestHistory_RestartedWorkerIsNewProcess(t *testing.T) {
	dir := t.TempDir()
	for life := 1; life < 4; life++ {
		if r, err := NewRecorder(dir, "a"); err != nil || r.Incarnation != life {
			t.Errorf("life %d: %+v, %v", life, r, err)
		}
	}
}
