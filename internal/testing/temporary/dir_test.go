package temporary

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"weak"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Only the directories of killed owners are swept.
func TestDir_RemovedOnlyIfOwnerDied(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	owned, err := New("ours-")
	fixture.Must(t, err)
	abandoned, foreign := filepath.Join(os.TempDir(), "ours-abandoned"), filepath.Join(os.TempDir(), "theirs")
	for _, dir := range []string{abandoned, foreign} {
		fixture.Must(t, os.Mkdir(dir, 0o700))
	}
	next, err := New("ours-")
	fixture.Must(t, err)
	for dir, want := range map[string]bool{abandoned: false, foreign: true, owned.Path: true, next.Path: true} {
		if _, err := os.Stat(dir); (err == nil) != want {
			t.Errorf("%s: there %t, want %t", filepath.Base(dir), err == nil, want)
		}
	}
	for range 2 {
		if err := owned.Remove(); err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(owned.Path); err == nil {
		t.Error("it is still there after Remove")
	}
}

// A search for orphans adds no file to a directory, which would fail its owner's concurrent Remove.
func TestDir_RemoveDuringSearchForOrphans(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	ctx, stop := context.WithCancel(t.Context())
	var search sync.WaitGroup
	defer search.Wait()
	defer stop()
	search.Go(func() {
		for ctx.Err() == nil {
			removeOrphans("ours-")
		}
	})
	for range 500 {
		dir, err := New("ours-")
		fixture.Must(t, err)
		fixture.Must(t, dir.Remove())
	}
}

// A directory stays locked after its last reference is dropped.
func TestDir_SurvivesGarbageCollection(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	dir, err := New("kept-")
	fixture.Must(t, err)
	lock := weak.Make(dir.lock)
	runtime.GC()
	if lock.Value() == nil {
		t.Error("the open directory was collected, so another process can sweep the directory")
	}
}
