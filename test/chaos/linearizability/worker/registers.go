package main

import (
	"context"
	"database/sql"
	"errors"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver

	"github.com/distlock-dev/distlock/fence"
)

// registers stores a value per lock, in a database that rejects stale tokens. The table journal records every write.
type registers struct{ db *sql.DB }

func openRegisters(source string) (*registers, error) {
	db, err := sql.Open("pgx", source)
	if err != nil {
		return nil, err
	}
	db.SetMaxIdleConns(concurrentTurns)
	return &registers{db}, nil
}

// write replaces the value, and returns the one before.
func (r *registers) write(ctx context.Context, name string, token int64, value string) (before string, err error) {
	tx, err := r.db.BeginTx(ctx, nil)
	if err != nil {
		return "", err
	}
	defer func() { _ = tx.Rollback() }()
	if err := fence.PostgreSQL.Advance(ctx, tx, name, token); err != nil {
		return "", err
	}
	var n int64
	err = tx.QueryRowContext(ctx, "SELECT n, value FROM journal WHERE register = $1 ORDER BY n DESC LIMIT 1", name).Scan(&n, &before)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return "", err
	}
	if _, err := tx.ExecContext(ctx, "INSERT INTO journal VALUES ($1, $2, $3, $4)", name, n+1, token, value); err != nil {
		return "", err
	}
	return before, tx.Commit()
}
