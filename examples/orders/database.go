package main

import (
	"context"
	"database/sql"
	_ "embed"
	"errors"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"
)

//go:embed schema.sql
var schema string

// openPostgreSQL opens a database that already has the table and its orders.
func openPostgreSQL(source string) (*sql.DB, error) {
	db, err := sql.Open("pgx", source)
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(10)
	return db, nil
}

// openTemporary creates a SQLite database in memory, with an unpaid order for each ID.
func openTemporary(ctx context.Context, ids []string) (*sql.DB, error) {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1) // each connection would have its own database
	if _, err := db.ExecContext(ctx, schema); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	for _, id := range ids {
		if _, err := db.ExecContext(ctx, "INSERT OR IGNORE INTO orders (id, cents) VALUES ($1, 1999)", id); err != nil {
			return nil, errors.Join(err, db.Close())
		}
	}
	return db, nil
}
