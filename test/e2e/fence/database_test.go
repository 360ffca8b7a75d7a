// Package fence tests package fence on real databases. It is a module of its own, so that
// DistLock doesn't require the drivers.
package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// waitTimeout limits every wait.
const waitTimeout = time.Minute

// testDatabase is a database under test, with its properties.
type testDatabase struct {
	fence.Dialect
	*sql.DB
	// levels lists its isolation levels other than the default.
	levels []sql.IsolationLevel
	// serializesWrites means that write transactions are serialized, even if they change different rows.
	serializesWrites bool
	// transient reports whether a transaction failed because of another one, and should be
	// tried again.
	transient func(error) bool
}

// These are the test tables. account has a counter for each resource, which writers read and increment. journal has a
// row for each write. aside is neither fenced nor written.
var tables = []string{
	"CREATE TABLE account (resource VARCHAR(255) NOT NULL PRIMARY KEY, n BIGINT NOT NULL)",
	"CREATE TABLE journal (resource VARCHAR(255) NOT NULL, n BIGINT NOT NULL, token BIGINT NOT NULL, PRIMARY KEY (resource, n))",
	"CREATE TABLE aside (n BIGINT NOT NULL)",
}

// prepare creates the tables. The pool keeps a connection for each of many goroutines.
func (d *testDatabase) prepare(t *testing.T) *testDatabase {
	t.Helper()
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	d.SetMaxIdleConns(workers)
	for _, ddl := range tables {
		d.exec(t, ddl)
	}
	fixture.Must(t, d.CreateTable(t.Context(), d.DB))
	return d
}

func (d *testDatabase) begin(t *testing.T, level sql.IsolationLevel) *sql.Tx {
	t.Helper()
	tx, err := d.BeginTx(t.Context(), &sql.TxOptions{Isolation: level})
	fixture.Must(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

func (d *testDatabase) exec(t *testing.T, statement string, args ...any) {
	t.Helper()
	if _, err := d.ExecContext(t.Context(), d.bind(statement), args...); err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
}

// advance checks and stores a token in a transaction of its own.
func (d *testDatabase) advance(t *testing.T, resource string, token int64) error {
	t.Helper()
	tx := d.begin(t, sql.LevelDefault)
	if err := d.Advance(t.Context(), tx, resource, token); err != nil {
		return err
	}
	return tx.Commit()
}

// expectAccepted checks that a token is accepted.
func (d *testDatabase) expectAccepted(t *testing.T, resource string, token int64) {
	t.Helper()
	if err := d.advance(t, resource, token); err != nil {
		t.Errorf("token %d: %v", token, err)
	}
}

// mark returns the stored token, or 0 if there is none.
func (d *testDatabase) mark(t *testing.T, resource string) int64 {
	t.Helper()
	var mark int64
	err := d.QueryRowContext(t.Context(), d.bind("SELECT token FROM distlock_fence WHERE resource = ?"), resource).Scan(&mark)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		t.Fatal(err)
	}
	return mark
}

// newAccount creates an account with the number 0.
func (d *testDatabase) newAccount(t *testing.T, resource string) {
	t.Helper()
	d.exec(t, "INSERT INTO account VALUES (?, 0)", resource)
}

// write increments the account's counter and adds a row to the journal. Two concurrent calls either lose an increment
// or collide in the journal.
func (d *testDatabase) write(ctx context.Context, tx *sql.Tx, resource string, token int64) error {
	var n int64
	if err := tx.QueryRowContext(ctx, d.bind("SELECT n FROM account WHERE resource = ?"), resource).Scan(&n); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, d.bind("UPDATE account SET n = ? WHERE resource = ?"), n+1, resource); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, d.bind("INSERT INTO journal VALUES (?, ?, ?)"), resource, n+1, token)
	return err
}

// journal returns the tokens of all committed writes, in their order.
func (d *testDatabase) journal(t *testing.T, resource string) []int64 {
	t.Helper()
	rows, err := d.QueryContext(t.Context(), d.bind("SELECT n, token FROM journal WHERE resource = ? ORDER BY n"), resource)
	fixture.Must(t, err)
	defer func() { _ = rows.Close() }()
	var tokens []int64
	for rows.Next() {
		var n, token int64
		fixture.Must(t, rows.Scan(&n, &token))
		if tokens = append(tokens, token); n != int64(len(tokens)) {
			t.Errorf("the %d. write has the number %d", len(tokens), n)
		}
	}
	fixture.Must(t, rows.Err())
	return tokens
}

// bind converts placeholders to the database's syntax.
func (d *testDatabase) bind(statement string) string {
	for i := 1; d.Dialect == fence.PostgreSQL && strings.Contains(statement, "?"); i++ {
		statement = strings.Replace(statement, "?", fmt.Sprintf("$%d", i), 1)
	}
	return statement
}
