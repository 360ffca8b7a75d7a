package lock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// clientAt returns a client that sends no requests.
func clientAt(t *testing.T, host string) *lock.Client {
	t.Helper()
	c, err := lock.NewClient(&rest.Config{Host: host}, lock.Namespace("payments"))
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, c.Close(context.WithoutCancel(t.Context()))) })
	return c
}

// A quorum has three, five or seven clusters.
func TestQuorum_ClusterCount(t *testing.T) {
	t.Parallel()
	a, b, c := clientAt(t, "https://a"), clientAt(t, "https://b"), clientAt(t, "https://c")
	for says, members := range map[string][]*lock.Client{
		"2: must be 3, 5 or 7":           {a, b},
		"4: must be 3, 5 or 7":           {a, b, c, clientAt(t, "https://d")},
		"number 2 is nil":                {a, nil, c},
		"1 and 3 are both namespace pay": {a, b, clientAt(t, "https://a")},
	} {
		if _, err := lock.NewQuorum(members...); !errors.Is(err, lock.ErrInvalid) || !strings.Contains(err.Error(), says) {
			t.Errorf("want %q: %v", says, err)
		}
	}
	q, err := lock.NewQuorum(a, b, c)
	fixture.Must(t, err)
	for name, option := range map[string]lock.Option{
		"Shared": lock.Shared(), "Exclusive": lock.Exclusive(), "Permits": lock.Permits(2), "Once": lock.Once("schema"),
		"Ahead": lock.Ahead(time.Minute), "OnWait": lock.OnWait(func(lock.Waiting) {}), "LocalTurns": lock.LocalTurns(time.Second),
	} {
		if _, err := q.Acquire(t.Context(), "ledger", option); !errors.Is(err, lock.ErrInvalid) || !strings.Contains(err.Error(), "lock."+name+" ") {
			t.Errorf("lock.%s: %v", name, err)
		}
	}
}
