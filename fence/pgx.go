package fence

import (
	"context"
)

// Row is the result of a single-row query. pgx.Row implements it.
type Row interface {
	Scan(dest ...any) error
}

// PgxTx is the part of pgx.Tx that [AdvancePgx] uses. Connections and pools do not implement it,
// because fencing requires a transaction.
type PgxTx[R Row] interface {
	QueryRow(ctx context.Context, sql string, args ...any) R
	Rollback(ctx context.Context) error
}

// AdvancePgx is [Dialect.Advance] for a pgx transaction on PostgreSQL:
//
//	err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
//		if err := fence.AdvancePgx(ctx, tx, "ledger", token); err != nil {
//			return err
//		}
//		_, err := tx.Exec(ctx, "UPDATE ledger SET …")
//		return err
//	})
//
// Pass the outermost transaction, not a savepoint. On any error, AdvancePgx rolls it back. Create the
// table with [Dialect.DDL].
func AdvancePgx[R Row](ctx context.Context, tx PgxTx[R], resource string, token int64) error {
	err := advance(resource, token, func() (mark int64, err error) {
		err = tx.QueryRow(ctx, dialects[PostgreSQL].raise, resource, token).Scan(&mark)
		return mark, err
	})
	if err != nil {
		_ = tx.Rollback(ctx) // if this fails, pgx closes the connection
	}
	return err
}
