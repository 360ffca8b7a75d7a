package fence

import (
	"database/sql"
	"errors"
	"path/filepath"
	"testing"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// By default, a transaction is deferred: it becomes a writer with its first write.
func TestFence_SQLite(t *testing.T) {
	testGuarantees(t, openSQLite(t, "_pragma=journal_mode(WAL)&_pragma=busy_timeout(20000)"))
}

// The fence keeps its guarantees in SQLite's other modes.
func TestFence_SQLiteOtherModes(t *testing.T) {
	for name, params := range map[string]string{
		"rollback journal":                   "_pragma=busy_timeout(20000)",
		"rollback journal, begins immediate": "_pragma=busy_timeout(20000)&_txlock=immediate",
		"WAL, begins immediate":              "_pragma=journal_mode(WAL)&_pragma=busy_timeout(20000)&_txlock=immediate",
		"WAL, does not wait":                 "_pragma=journal_mode(WAL)",
	} {
		t.Run(name, func(t *testing.T) { testMonotonicTokens(t, openSQLite(t, params)) })
	}
}

func openSQLite(t *testing.T, params string) *testDatabase {
	t.Helper()
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "db")+"?_pragma=synchronous(OFF)&"+params)
	fixture.Must(t, err)
	return (&testDatabase{Dialect: fence.SQLite, DB: db, serializesWrites: true, transient: sqliteTransient}).prepare(t)
}

// sqliteTransient reports whether the error is SQLITE_BUSY, or one of its extended codes.
func sqliteTransient(err error) bool {
	var refused *sqlite.Error
	return errors.As(err, &refused) && refused.Code()&0xff == sqlite3.SQLITE_BUSY
}
