package main

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/lock"
)

type shop struct {
	locks *lock.Client
	db    *sql.DB
	pay   payFunc
}

type order struct {
	cents int
	paid  bool
}

// charge charges an order unless it is paid. After an error, it is safe to call it again.
// Each statement commits on its own, so nothing is uncommitted when Do releases the lock.
func (s shop) charge(ctx context.Context, id string) error {
	if err := s.checkExists(ctx, id); err != nil { // an unknown ID must not create a lock
		return err
	}
	return s.locks.Do(ctx, lock.Key("orders", id), func(ctx context.Context, h *lock.Hold) error {
		o, err := s.storeTokenAndRead(ctx, id, h.Token())
		if err != nil || o.paid {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		fmt.Println("charging order", id, "with fencing token", h.Token())
		paying, cancel := untilLost(ctx, h) // a shutdown must not cut off a started payment
		defer cancel()
		chargeID, err := s.pay(paying, id, o.cents)
		if err != nil {
			return err
		}
		return s.record(ctx, id, h.Token(), chargeID)
	}, lock.Wait(30*time.Second))
}

// untilLost returns a context that only the loss of the lock cancels. Unlike ctx, it outlasts a shutdown
// and a caller that hangs up. Unlike h.Context, it also outlasts the client's Close.
func untilLost(ctx context.Context, h *lock.Hold) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		select {
		case <-h.Lost():
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// checkExists fails for an unknown order. Its connection is back in the pool when it returns.
func (s shop) checkExists(ctx context.Context, id string) error {
	var exists bool
	row := s.db.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM orders WHERE id = $1)", id)
	if err := row.Scan(&exists); err != nil {
		return fmt.Errorf("reading order %s: %w", id, err)
	}
	if !exists {
		return fmt.Errorf("order %s does not exist", id)
	}
	return nil
}

// storeTokenAndRead returns the order, which no earlier holder can change afterwards.
func (s shop) storeTokenAndRead(ctx context.Context, id string, token int64) (order, error) {
	row := s.db.QueryRowContext(ctx, `
		UPDATE orders SET token = CASE WHEN token > $2 THEN token ELSE $2 END WHERE id = $1
		RETURNING token, cents, charge_id IS NOT NULL`, id, token)
	var o order
	var stored int64
	if err := row.Scan(&stored, &o.cents, &o.paid); err != nil {
		return order{}, fmt.Errorf("reading order %s: %w", id, err)
	}
	if stored > token {
		return order{}, &fence.StaleTokenError{Resource: "order " + id, Token: token, Mark: stored}
	}
	return o, nil
}

// record stores the charge if the order still has the token.
func (s shop) record(ctx context.Context, id string, token int64, chargeID string) error {
	// The customer has paid, so try even if the caller has hung up.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	result, err := s.db.ExecContext(ctx, "UPDATE orders SET charge_id = $3 WHERE id = $1 AND token = $2", id, token, chargeID)
	if err != nil {
		return fmt.Errorf("recording order %s: %w", id, err)
	}
	changed, err := result.RowsAffected()
	if err == nil && changed == 0 {
		return fmt.Errorf("recording order %s: %w %d", id, fence.ErrStaleToken, token)
	}
	return err
}
