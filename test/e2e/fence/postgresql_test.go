package fence

import (
	"database/sql"
	"errors"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/test/framework/database"
)

func TestPostgreSQL(t *testing.T) {
	s, source := database.StartPostgreSQL(t)
	pool, err := sql.Open("pgx", source)
	if err != nil {
		t.Fatal(err)
	}
	db := (&guarded{
		Dialect: fence.PostgreSQL, DB: pool,
		levels:    []sql.IsolationLevel{sql.LevelRepeatableRead, sql.LevelSerializable},
		transient: postgresTransient,
	}).prepare(t)
	keepsItsPromises(t, db)
	t.Run("a shell script does the same", func(t *testing.T) {
		theScriptOfThePage(t, s, db, "psql", database.PostgreSQL+"psql", "PGHOST="+s.Dir, "PGUSER=postgres", "PGDATABASE=postgres")
	})
}

// postgresTransient reports whether the error is serialization_failure or
// deadlock_detected.
func postgresTransient(err error) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && slices.Contains([]string{"40001", "40P01"}, pg.Code)
}
