package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// promises lists the tests that must pass on every database.
var promises = []struct {
	name string
	test func(*testing.T, *testDatabase)
}{
	{"a lower token is rejected, and an equal or greater one is accepted", testLowerToken},
	{"a rejection names resource, token and mark", testRejectionDetails},
	{"a rejected transaction cannot be committed", testCommitAfterRejection},
	{"a transaction that is rolled back leaves the mark where it was", testRollback},
	{"an invalid token or name is rejected", testInvalidInput},
	{"each name has a mark of its own", testSeparateMarks},
	{"a paused holder is rejected after its successor has written", testPausedHolder},
	{"the successor waits for a transaction that was let through", testSuccessorWaits},
	{"different resources do not wait for each other", testIndependentResources},
	{"concurrent setup", testConcurrentSetup},
	{"in any order of commits the tokens of the writes only rise", testMonotonicTokens},
}

func testGuarantees(t *testing.T, d *testDatabase) {
	t.Helper()
	for _, p := range promises {
		t.Run(p.name, func(t *testing.T) { p.test(t, d) })
	}
}

func testLowerToken(t *testing.T, d *testDatabase) {
	const resource = "lower"
	for _, row := range []struct {
		token, mark int64
		stale       bool
	}{
		{7, 7, false}, // the first token of all
		{7, 7, false},
		{6, 7, true},
		{7, 7, false}, // a rejection changes nothing
		{9, 9, false},
		{8, 9, true},
		{1, 9, true},
		{1<<53 + 1, 1<<53 + 1, false},
		{1 << 53, 1<<53 + 1, true}, // both are the same number as a double
		{1766000000000000001, 1766000000000000001, false},
		{1766000000000000000, 1766000000000000001, true},
		{1766000000000000002, 1766000000000000002, false},
		{1<<63 - 1024, 1<<63 - 1024, false},
		{1<<63 - 1025, 1<<63 - 1024, true},
	} {
		if err := d.advance(t, resource, row.token); errors.Is(err, fence.ErrStaleToken) != row.stale || err != nil != row.stale {
			t.Errorf("token %d: %v, want stale: %t", row.token, err, row.stale)
		}
		if got := d.mark(t, resource); got != row.mark {
			t.Errorf("after token %d the mark is %d, want %d", row.token, got, row.mark)
		}
	}
}

func testRejectionDetails(t *testing.T, d *testDatabase) {
	const resource = "named"
	d.expectAccepted(t, resource, 307)
	err := d.advance(t, resource, 306)
	var stale *fence.StaleTokenError
	if !errors.As(err, &stale) || *stale != (fence.StaleTokenError{Resource: resource, Token: 306, Mark: 307}) {
		t.Errorf("got %#v", err)
	}
}

func testCommitAfterRejection(t *testing.T, d *testDatabase) {
	const resource = "refused"
	d.newAccount(t, resource)
	d.expectAccepted(t, resource, 5)
	for _, token := range []int64{4, 0} { // a stale token, and an invalid one
		tx := d.begin(t, sql.LevelDefault)
		fixture.Must(t, d.write(t.Context(), tx, resource, token))
		if err := d.Advance(t.Context(), tx, resource, token); err == nil {
			t.Errorf("token %d passed", token)
		}
		if err := tx.Commit(); !errors.Is(err, sql.ErrTxDone) {
			t.Errorf("token %d: Commit says %v", token, err)
		}
	}
	if got := d.journal(t, resource); len(got) != 0 {
		t.Errorf("written with tokens %d", got)
	}
}

func testRollback(t *testing.T, d *testDatabase) {
	const resource = "rolled back"
	for _, mark := range []int64{0, 3} {
		if mark > 0 {
			d.expectAccepted(t, resource, mark)
		}
		tx := d.begin(t, sql.LevelDefault)
		fixture.Must(t, d.Advance(t.Context(), tx, resource, 9))
		fixture.Must(t, tx.Rollback())
		if got := d.mark(t, resource); got != mark {
			t.Errorf("the mark is %d, want %d", got, mark)
		}
	}
	d.expectAccepted(t, resource, 4)
}

func testInvalidInput(t *testing.T, d *testDatabase) {
	for _, row := range []struct {
		resource string
		token    int64
		want     string
	}{
		{"nonsense", 0, "0 is not a fencing token"},
		{"nonsense", -7, "-7 is not a fencing token"},
		{"nonsense", 1<<63 - 1023, "9223372036854774785 is not a fencing token: must be from 1 to 9223372036854774784"},
		{"", 1, "the resource name is empty"},
		{strings.Repeat("é", 128), 1, "256 bytes, more than 255"},
		{"a\x00b", 1, "must be UTF-8 without NUL"},
		{"a\xff", 1, "must be UTF-8 without NUL"},
	} {
		err := d.advance(t, row.resource, row.token)
		if err == nil || !strings.Contains(err.Error(), row.want) || errors.Is(err, fence.ErrStaleToken) {
			t.Errorf("%.10q, token %d: %v, want %q", row.resource, row.token, err, row.want)
		}
	}
	if got := d.mark(t, "nonsense"); got != 0 {
		t.Errorf("the mark is %d", got)
	}
}

func testSeparateMarks(t *testing.T, d *testDatabase) {
	names := []string{"a", "A", "a ", " a", "á", "a\u0301", "ß", "ss", "a'; DROP TABLE account; --", "%", "_", strings.Repeat("é", 127) + "x"}
	for i, name := range names {
		d.expectAccepted(t, name, int64(100-i))
	}
	for i, name := range names {
		if got := d.mark(t, name); got != int64(100-i) {
			t.Errorf("%q: the mark is %d, want %d", name, got, 100-i)
		}
	}
}

// The holder's transaction starts before the next holder's, and continues after it.
func testPausedHolder(t *testing.T, d *testDatabase) {
	for _, level := range append(d.levels, sql.LevelDefault) {
		for _, earlier := range []int64{0, 4, 5} { // the stored token when the holder begins
			for _, snapshot := range []bool{false, true} {
				t.Run(fmt.Sprintf("%v, mark %d, snapshot %t", level, earlier, snapshot), func(t *testing.T) {
					pauses(t, d, level, earlier, snapshot)
				})
			}
		}
	}
}

func pauses(t *testing.T, d *testDatabase, level sql.IsolationLevel, earlier int64, snapshot bool) {
	t.Helper()
	resource := t.Name()
	d.newAccount(t, resource)
	if earlier > 0 {
		d.expectAccepted(t, resource, earlier)
	}
	holder := d.begin(t, level)
	if snapshot {
		var n int
		fixture.Must(t, holder.QueryRowContext(t.Context(), "SELECT count(*) FROM aside").Scan(&n))
	}
	successor := d.begin(t, level)
	fixture.Must(t, errors.Join(d.Advance(t.Context(), successor, resource, 6), d.write(t.Context(), successor, resource, 6), successor.Commit()))
	err := d.Advance(t.Context(), holder, resource, 5)
	if !errors.Is(err, fence.ErrStaleToken) && (err == nil || !d.transient(err)) {
		t.Errorf("the paused holder got %v", err)
	}
	if err := holder.Commit(); !errors.Is(err, sql.ErrTxDone) {
		t.Errorf("its Commit says %v", err)
	}
	if err := d.advance(t, resource, 5); !errors.Is(err, fence.ErrStaleToken) {
		t.Errorf("another transaction of its got %v", err)
	}
}

// Otherwise the next holder could commit first, and the write with the lower token would
// come after it.
func testSuccessorWaits(t *testing.T, d *testDatabase) {
	for _, earlier := range []int64{0, 4, 5} { // with 5, the row doesn't change
		t.Run(fmt.Sprintf("mark %d", earlier), func(t *testing.T) {
			resource := t.Name()
			d.newAccount(t, resource)
			if earlier > 0 {
				d.expectAccepted(t, resource, earlier)
			}
			holder := d.begin(t, sql.LevelDefault)
			fixture.Must(t, d.Advance(t.Context(), holder, resource, 5))
			impatient, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			if err := d.Advance(impatient, d.begin(t, sql.LevelDefault), resource, 6); err == nil || errors.Is(err, fence.ErrStaleToken) {
				t.Errorf("the successor got %v while the holder's transaction is open", err)
			}
			passed := make(chan error)
			go func() { passed <- d.transaction(t, sql.LevelDefault, resource, 6, (*sql.Tx).Commit) }()
			if err := errors.Join(d.write(t.Context(), holder, resource, 5), holder.Commit(), <-passed); err != nil {
				t.Error(err)
			}
			if got := fmt.Sprint(d.journal(t, resource)); got != "[5 6]" {
				t.Errorf("written in the order %s", got)
			}
		})
	}
}

func testIndependentResources(t *testing.T, d *testDatabase) {
	if d.serializesWrites {
		t.Skip("this database has one writer at a time")
	}
	for _, known := range []bool{false, true} {
		for i := range 5 {
			resource := fmt.Sprintf("apart %t %d", known, i)
			if known {
				d.expectAccepted(t, resource, 1)
			}
			// Each transaction stays open while the next ones run.
			if err := d.Advance(t.Context(), d.begin(t, sql.LevelDefault), resource, 2); err != nil {
				t.Error(err)
			}
		}
	}
}

func testConcurrentSetup(t *testing.T, d *testDatabase) {
	d.exec(t, "DROP TABLE distlock_fence")
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			if err := d.CreateTable(t.Context(), d.DB); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	d.expectAccepted(t, "created", 1)
	if err := d.CreateTable(t.Context(), d.DB); err != nil {
		t.Error(err)
	}
	if got := d.mark(t, "created"); got != 1 {
		t.Errorf("the mark is %d: is it another table?", got)
	}
}
