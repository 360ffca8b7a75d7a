package main

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/distlock-dev/distlock/fence"
)

// The one that stood still wakes up when its successor has looked at the stock, and has
// not written yet.
func TestCoupons_FrozenSeller(t *testing.T) {
	file := filepath.Join(t.TempDir(), "coupons.db")
	first, next := &seller{name: "first"}, &seller{name: "next"}
	for _, s := range []*seller{first, next} {
		db, err := open(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })
		s.db = db
		if err := s.prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	stoodStill, goOn, ended := make(chan struct{}), make(chan struct{}), make(chan error)
	first.afterRead = func() { close(stoodStill); <-goOn }
	go func() { ended <- first.sell(t.Context(), 7) }()
	<-stoodStill
	var late error
	next.afterRead = func() { close(goOn); late = <-ended }
	if err := next.sell(t.Context(), 8); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(late, fence.ErrStaleToken) {
		t.Errorf("the late one's sale ends with %v", late)
	}
	var sales, coupons int
	if err := next.db.QueryRowContext(t.Context(), "SELECT count(*), count(DISTINCT coupon) FROM sales").Scan(&sales, &coupons); err != nil {
		t.Fatal(err)
	}
	if sales != batch || coupons != batch {
		t.Errorf("%d sales of %d coupons, want %d of each", sales, coupons, batch)
	}
}
