package main

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/distlock-dev/distlock/fence"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The frozen seller resumes after its successor has read the stock, and before that one writes.
func TestCoupons_FrozenSeller(t *testing.T) {
	file := filepath.Join(t.TempDir(), "coupons.db")
	first, next := &seller{name: "first"}, &seller{name: "next"}
	for _, s := range []*seller{first, next} {
		db, err := open(file)
		fixture.Must(t, err)
		t.Cleanup(func() { _ = db.Close() })
		s.db = db
		fixture.Must(t, s.prepare(t.Context()))
	}
	paused, resume, ended := make(chan struct{}), make(chan struct{}), make(chan error)
	first.afterRead = func() { close(paused); <-resume }
	go func() { ended <- first.sell(t.Context(), 7) }()
	<-paused
	var late error
	next.afterRead = func() { close(resume); late = <-ended }
	fixture.Must(t, next.sell(t.Context(), 8))
	if !errors.Is(late, fence.ErrStaleToken) {
		t.Errorf("the late one's sale ends with %v", late)
	}
	var sales, coupons int
	fixture.Must(t, next.db.QueryRowContext(t.Context(), "SELECT count(*), count(DISTINCT coupon) FROM sales").Scan(&sales, &coupons))
	if sales != batch || coupons != batch {
		t.Errorf("%d sales of %d coupons, want %d of each", sales, coupons, batch)
	}
}
