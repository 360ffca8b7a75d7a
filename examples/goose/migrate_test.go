package migrate

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pressly/goose/v3"
	_ "modernc.org/sqlite"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// One replica finishes a migration that a revocation interrupted.
func TestMigrate_InterruptedByRevoke(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, file := locktest.New(t, "schema"), filepath.Join(t.TempDir(), "db")
		var attempts atomic.Int32
		createTable := &goose.GoFunc{RunTx: func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "CREATE TABLE payments (id TEXT)") // fails if it is repeated
			if attempts.Add(1) == 1 {
				cluster.Revoke("schema")
			}
			time.Sleep(5 * time.Second)
			return err
		}}
		results := make(chan error)
		for range 4 {
			db, err := sql.Open("sqlite", file)
			fixture.Must(t, err)
			defer db.Close()
			migrations, err := goose.NewProvider(goose.DialectSQLite3, db, nil, goose.WithGoMigrations(goose.NewGoMigration(1, createTable, nil)))
			fixture.Must(t, err)
			go func() { results <- Up(t.Context(), cluster.Client(), "schema", migrations) }()
		}
		for _, want := range []error{lock.ErrRevoked, nil, nil, nil} {
			if err := <-results; !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		if attempts.Load() != 2 {
			t.Errorf("%d attempts, want 2", attempts.Load())
		}
	})
}
