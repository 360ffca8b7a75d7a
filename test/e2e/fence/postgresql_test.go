package fence

import (
	"database/sql"
	"errors"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/framework/database"
)

// The fence keeps its guarantees on PostgreSQL.
func TestFence_PostgreSQL(t *testing.T) {
	s, source := database.StartPostgreSQL(t)
	pool, err := sql.Open("pgx", source)
	fixture.Must(t, err)
	db := (&testDatabase{
		Dialect: fence.PostgreSQL, DB: pool,
		levels:    []sql.IsolationLevel{sql.LevelRepeatableRead, sql.LevelSerializable},
		transient: postgresTransient,
	}).prepare(t)
	testGuarantees(t, db)
	t.Run("pgx shares the mark and rolls back a stale writer", func(t *testing.T) { withPgx(t, db, source) })
	t.Run("a shell script does the same", func(t *testing.T) {
		documentedScript(t, s, db, "psql", database.PostgreSQL+"psql", "PGHOST="+s.Dir, "PGUSER=postgres", "PGDATABASE=postgres")
	})
}

// postgresTransient reports whether the error is serialization_failure or
// deadlock_detected.
func postgresTransient(err error) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && slices.Contains([]string{"40001", "40P01"}, pg.Code)
}

func withPgx(t *testing.T, db *testDatabase, source string) {
	ctx := t.Context()
	conn, err := pgx.Connect(ctx, source)
	fixture.Must(t, err)
	defer func() { _ = conn.Close(ctx) }()
	db.expectAccepted(t, "pgx", 7)
	for _, token := range []int64{6, 7, 9, 8} {
		_ = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			if err := fence.AdvancePgx(ctx, tx, "pgx", token); errors.Is(err, fence.ErrStaleToken) != (token%2 == 0) {
				t.Errorf("token %d: %v", token, err)
			}
			// This caller ignores the error.
			_, err := tx.Exec(ctx, "INSERT INTO journal SELECT 'pgx', count(*) + 1, $1 FROM journal WHERE resource = 'pgx'", token)
			return err
		})
	}
	if got, mark := db.journal(t, "pgx"), db.mark(t, "pgx"); !slices.Equal(got, []int64{7, 9}) || mark != 9 {
		t.Errorf("committed %v with mark %d", got, mark)
	}
}
