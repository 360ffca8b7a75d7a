// Package serverclock reads the API server's time, on which all clients and controller replicas agree.
package serverclock

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
)

// Clock estimates the API server's time from the local clock and a measured offset. It is safe for concurrent
// use.
type Clock struct {
	local  clock.PassiveClock
	client *http.Client
	url    string

	mu        sync.Mutex
	ahead     time.Duration // how much the server's clock is ahead of the local one
	queriedAt time.Time     // local time of the last query; zero if none
}

const (
	// offsetLifetime is how long a measured clock offset is trusted, because the server's clock can be reset.
	offsetLifetime = 10 * time.Second
	// maxDrift is how far the local wall clock may depart from the monotonic clock before it counts as reset.
	maxDrift = 100 * time.Millisecond
)

// New returns a clock that queries the API server.
func New(local clock.PassiveClock, config *rest.Config, client *http.Client) (*Clock, error) {
	base, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, fmt.Errorf("the API server's address: %w", err)
	}
	return &Clock{local: local, client: client, url: base.JoinPath("/version").String()}, nil
}

// Now returns the API server's estimated time, and whether the estimate is fresh. It is not fresh after a jump of the local
// clock or a suspension of the machine, because the two look alike, and only a jump changes the offset.
func (c *Clock) Now() (now time.Time, fresh bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	local := c.local.Now()
	age := c.local.Since(c.queriedAt)
	wallAge := local.Round(0).Sub(c.queriedAt.Round(0)) // Round removes the monotonic reading
	isRecent := !c.queriedAt.IsZero() && age < offsetLifetime
	hasJumped := (wallAge - age).Abs() > maxDrift
	return local.Add(c.ahead), isRecent && !hasJumped
}

// Time returns the API server's time, and queries the server if the estimate is stale.
func (c *Clock) Time(ctx context.Context) (time.Time, error) {
	if now, fresh := c.Now(); fresh {
		return now, nil
	}
	return c.Ask(ctx)
}

// Ask queries the API server's time. The result is up to one second behind, and never ahead.
func (c *Clock) Ask(ctx context.Context) (time.Time, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url, http.NoBody)
	if err != nil {
		return time.Time{}, err
	}
	response, err := c.client.Do(request)
	if err != nil {
		return time.Time{}, fmt.Errorf("requesting the API server's time: %w", err)
	}
	defer func() { _ = response.Body.Close() }()
	now, err := http.ParseTime(response.Header.Get("Date"))
	if err != nil {
		return time.Time{}, fmt.Errorf("the API server's time: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queriedAt = c.local.Now()
	c.ahead = now.Sub(c.queriedAt)
	return now, nil
}
