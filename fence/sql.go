package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// MaxResourceLength is the maximum length of a resource name, in bytes.
const MaxResourceLength = 255

// Dialect stores high-water marks in one kind of database.
type Dialect int

const (
	// PostgreSQL 9.5 and newer.
	PostgreSQL Dialect = iota + 1
	// MySQL is MySQL 5.7 and newer, and MariaDB 10.2 and newer. The protected tables must use InnoDB.
	// Avoid statements that commit implicitly, such as TRUNCATE or ALTER: later statements in the
	// transaction are not fenced.
	MySQL
	// SQLite 3.35 and newer.
	SQLite
)

// statements is a dialect's SQL. raise stores the greater of the mark and the token, and locks the row
// until the transaction ends. It returns the mark, unless the dialect needs read for that.
//
// The row is locked even if the mark is unchanged, so the next holder waits for every admitted
// transaction. Nothing depends on how the driver counts affected rows.
type statements struct{ create, raise, read string }

var dialects = map[Dialect]statements{
	PostgreSQL: {
		create: `CREATE TABLE IF NOT EXISTS distlock_fence (
	resource VARCHAR(255) COLLATE "C" NOT NULL PRIMARY KEY,
	token BIGINT NOT NULL
)`,
		// READ COMMITTED waits for a concurrent writer and uses its result. Stricter levels fail instead.
		raise: `INSERT INTO distlock_fence AS f (resource, token) VALUES ($1, $2)
ON CONFLICT (resource) DO UPDATE SET token = GREATEST(f.token, excluded.token) RETURNING token`,
	},
	MySQL: {
		// VARBINARY: text collations treat some distinct names as equal.
		create: `CREATE TABLE IF NOT EXISTS distlock_fence (
	resource VARBINARY(255) NOT NULL PRIMARY KEY,
	token BIGINT NOT NULL
) ENGINE = InnoDB`,
		raise: `INSERT INTO distlock_fence (resource, token) VALUES (?, ?)
ON DUPLICATE KEY UPDATE token = GREATEST(token, ?)`,
		// A locking read sees the current row. A plain read would use, or establish, a snapshot.
		read: `SELECT token FROM distlock_fence WHERE resource = ? FOR UPDATE`,
	},
	SQLite: {
		create: `CREATE TABLE IF NOT EXISTS distlock_fence (
	resource TEXT NOT NULL PRIMARY KEY,
	token INTEGER NOT NULL
) WITHOUT ROWID`,
		raise: `INSERT INTO distlock_fence (resource, token) VALUES (?, ?)
ON CONFLICT (resource) DO UPDATE SET token = max(token, excluded.token) RETURNING token`,
	},
}

// DDL returns the CREATE TABLE statement for distlock_fence, without a semicolon. The table
// must be in the same database as the protected data.
func (d Dialect) DDL() string { return dialects[d].create }

// CreateTable creates distlock_fence if it is missing. It is safe to call concurrently, and
// needs no CREATE privilege if the table exists.
func (d Dialect) CreateTable(ctx context.Context, db *sql.DB) error {
	s, err := d.statements()
	if err != nil || tableExists(ctx, db) {
		return err
	}
	// Despite IF NOT EXISTS, concurrent creation can fail in PostgreSQL.
	if _, err := db.ExecContext(ctx, s.create); err != nil && !tableExists(ctx, db) {
		return fmt.Errorf("fence: creating the table distlock_fence: %w", err)
	}
	return nil
}

func tableExists(ctx context.Context, db *sql.DB) bool {
	_, err := db.ExecContext(ctx, "SELECT resource, token FROM distlock_fence WHERE 1 = 0")
	return err == nil
}

// Advance raises the resource's mark to token, or returns a [*StaleTokenError] if the mark is
// greater. token is 1 to [v1alpha1.MaxToken], and resource is 1 to [MaxResourceLength] bytes of
// UTF-8 without NUL.
//
// Call it before any read in the transaction. At every isolation level, other transactions on
// the resource then block in Advance until this one ends.
//
// On any error, Advance rolls the transaction back. After an error other than [ErrStaleToken],
// such as a deadlock or serialization failure, retry with the same token.
func (d Dialect) Advance(ctx context.Context, tx *sql.Tx, resource string, token int64) error {
	err := d.advance(ctx, tx, resource, token)
	if err == nil {
		return nil
	}
	if rollback := tx.Rollback(); rollback != nil && !errors.Is(rollback, sql.ErrTxDone) {
		err = errors.Join(err, rollback)
	}
	return err
}

func (d Dialect) advance(ctx context.Context, tx *sql.Tx, resource string, token int64) error {
	s, err := d.statements()
	if err != nil {
		return err
	}
	return advance(resource, token, func() (int64, error) { return s.advance(ctx, tx, resource, token) })
}

// advance validates its arguments, calls raise, and checks the resulting mark.
func advance(resource string, token int64, raise func() (int64, error)) error {
	if err := errors.Join(checkResource(resource), checkToken(token)); err != nil {
		return err
	}
	mark, err := raise()
	switch {
	case err != nil:
		return fmt.Errorf("fence: %s: raising the mark to %d: %w", resource, token, err)
	case mark > token:
		return &StaleTokenError{Resource: resource, Token: token, Mark: mark}
	case mark < token: // a narrow column or a trigger
		return fmt.Errorf("fence: %s: distlock_fence stored %d instead of %d: check its column type and triggers", resource, mark, token)
	}
	return nil
}

// advance returns the resulting mark.
func (s statements) advance(ctx context.Context, tx *sql.Tx, resource string, token int64) (mark int64, err error) {
	if s.read == "" {
		err = tx.QueryRowContext(ctx, s.raise, resource, token).Scan(&mark)
		return mark, err
	}
	if _, err := tx.ExecContext(ctx, s.raise, resource, token, token); err != nil {
		return 0, err
	}
	err = tx.QueryRowContext(ctx, s.read, resource).Scan(&mark)
	return mark, err
}

func (d Dialect) statements() (statements, error) {
	s, ok := dialects[d]
	if !ok {
		return s, fmt.Errorf("fence: unknown dialect %d: use PostgreSQL, MySQL or SQLite", d)
	}
	return s, nil
}

func checkResource(name string) error {
	switch {
	case name == "":
		return errors.New("fence: the resource name is empty")
	case len(name) > MaxResourceLength:
		return fmt.Errorf("fence: the resource name has %d bytes, more than %d: %.40q…", len(name), MaxResourceLength, name)
	case !utf8.ValidString(name) || strings.Contains(name, "\x00"):
		return fmt.Errorf("fence: the resource name must be UTF-8 without NUL: %q", name)
	}
	return nil
}
