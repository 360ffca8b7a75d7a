// Command coupons sells coupons from a stock that several processes share. Each sale is a
// read-modify-write. The lock serializes the sales, and the fencing token rejects the write of a
// process that was paused after its read.
package main

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	_ "modernc.org/sqlite"

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/lock"
)

const schema = `
CREATE TABLE IF NOT EXISTS stock (id INTEGER PRIMARY KEY, coupons INTEGER NOT NULL, sold INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS sales (coupon INTEGER NOT NULL, seller TEXT NOT NULL, token INTEGER NOT NULL);`

// batch is the number of coupons sold per hold.
const batch = 10

var errSoldOut = errors.New("sold out")

type seller struct {
	name      string
	db        *sql.DB
	locks     *lock.Client
	afterRead func()
}

func main() {
	file := flag.String("db", "coupons.db", "SQLite database of the stock")
	name := flag.String("name", "seller", "name of this seller")
	stop := flag.Bool("stop", false, "pause with SIGSTOP during the first sale")
	flag.Parse()
	s := seller{name: *name, afterRead: func() {}}
	if *stop {
		s.afterRead = func() {
			s.afterRead = func() {}
			fmt.Println("paused")
			pause()
		}
	}
	ctx, end := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer end()
	if err := s.run(ctx, *file); err != nil {
		log.Fatal(err) //nolint:gocritic // exitAfterDefer: the process ends here
	}
}

// pause stops the process and returns after SIGCONT. SIGSTOP reaches the threads one at a time,
// so this goroutine could otherwise still write.
func pause() {
	resumed := make(chan os.Signal, 1)
	signal.Notify(resumed, syscall.SIGCONT)
	_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	<-resumed
	signal.Stop(resumed)
}

func open(file string) (*sql.DB, error) {
	return sql.Open("sqlite", "file:"+file+"?_pragma=busy_timeout(60000)&_pragma=journal_mode(WAL)&_txlock=immediate")
}

func (s *seller) run(ctx context.Context, file string) (err error) {
	if s.db, err = open(file); err != nil {
		return err
	}
	defer s.db.Close()
	if err := s.prepare(ctx); err != nil {
		return err
	}
	if s.locks, err = lock.NewClient(nil); err != nil {
		return err
	}
	defer s.locks.Close(context.Background())
	for {
		err := s.locks.Do(ctx, "coupons", func(ctx context.Context, h *lock.Hold) error {
			return s.sell(ctx, h.Token())
		}, lock.Lease(3*time.Second))
		switch {
		case errors.Is(err, errSoldOut):
			return nil
		case errors.Is(err, fence.ErrStaleToken), errors.Is(err, lock.ErrLost), errors.Is(err, lock.ErrRevoked):
			fmt.Println("lost the lock:", err) // queue again, and reread the stock
		case err != nil:
			return err
		}
	}
}

// prepare creates the tables and a stock of 1,000 if they do not exist.
func (s *seller) prepare(ctx context.Context) error {
	if err := fence.SQLite.CreateTable(ctx, s.db); err != nil {
		return err
	}
	if _, err := s.db.ExecContext(ctx, schema); err != nil {
		return err
	}
	_, err := s.db.ExecContext(ctx, "INSERT OR IGNORE INTO stock (id, coupons, sold) VALUES (1, 1000, 0)")
	return err
}

// sell sells one batch under the lock.
func (s *seller) sell(ctx context.Context, token int64) error {
	coupons, sold, err := s.read(ctx, token)
	if err != nil {
		return err
	}
	if sold == coupons {
		return errSoldOut
	}
	s.afterRead()
	// Ignore the cancellation of ctx, to show that the database rejects a late write on its own.
	return s.write(context.WithoutCancel(ctx), token, sold, min(sold+batch, coupons))
}

// read advances the fence before it reads the stock, so that no earlier holder can change it
// afterwards.
func (s *seller) read(ctx context.Context, token int64) (coupons, sold int, err error) {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return 0, 0, err
	}
	defer tx.Rollback() //nolint:errcheck // after a commit there is nothing to roll back
	if err := fence.SQLite.Advance(ctx, tx, "coupons", token); err != nil {
		return 0, 0, err
	}
	if err := tx.QueryRowContext(ctx, "SELECT coupons, sold FROM stock WHERE id = 1").Scan(&coupons, &sold); err != nil {
		return 0, 0, err
	}
	return coupons, sold, tx.Commit()
}

// write books a range of coupons, unless a holder with a greater token has read the stock since.
func (s *seller) write(ctx context.Context, token int64, from, to int) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // after a commit there is nothing to roll back
	if err := fence.SQLite.Advance(ctx, tx, "coupons", token); err != nil {
		return err
	}
	for coupon := from + 1; coupon <= to; coupon++ {
		if _, err := tx.ExecContext(ctx, "INSERT INTO sales (coupon, seller, token) VALUES (?, ?, ?)", coupon, s.name, token); err != nil {
			return err
		}
	}
	if _, err := tx.ExecContext(ctx, "UPDATE stock SET sold = ? WHERE id = 1", to); err != nil {
		return err
	}
	return tx.Commit()
}
