package database

import (
	"database/sql"
	"path/filepath"
	"testing"
)

// PostgreSQL is the directory of its programs, relative to a Server's Root.
const PostgreSQL = "usr/lib/postgresql/*/bin/"

// StartPostgreSQL starts a server for the duration of the test, or skips the test if none is installed. It returns a
// data source for the pgx driver, which the caller must import.
func StartPostgreSQL(t *testing.T) (s Server, source string) {
	t.Helper()
	s = New(t, PostgreSQL+"postgres")
	data := filepath.Join(s.Dir, "data")
	s.Run(t, PostgreSQL+"initdb", "--pgdata="+data, "--username=postgres", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync")
	source = "host=" + s.Dir + " user=postgres database=postgres"
	db, err := sql.Open("pgx", source)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	s.Start(t, db, PostgreSQL+"postgres", "-D", data, "-k", s.Dir, "-c", "listen_addresses=", "-c", "fsync=off", "-c", "jit=off", "-c", "max_connections=200")
	return s, source
}
