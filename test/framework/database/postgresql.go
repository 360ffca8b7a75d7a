package database

import (
	"database/sql"
	"path/filepath"
	"testing"
)

// PostgreSQL is the folder of its programs, below a Server's Root.
const PostgreSQL = "usr/lib/postgresql/*/bin/"

// StartPostgreSQL starts a server that ends with the test. If there is none, it skips the
// test. It returns the data source for the driver pgx, which the caller has to import.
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
