// Package session renews all of a client's holds with one heartbeat.
package session

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/lease"
)

// With the option Sessions, a lease that can join a session asks the Manager for one when it renews. The first such call
// opens the session in the background, by acquiring its "heartbeat": the one hold that is renewed for all others (see
// session.go). No renewal waits for that. Until the session is open, or if it cannot be opened, each hold renews itself.

// retryInterval is how long a client waits after it has failed to open a session.
const retryInterval = time.Minute

// Manager opens a client's session on demand. It is safe for concurrent use.
type Manager struct {
	backend *backend.Backend
	parent  string

	mu       sync.Mutex
	current  *session
	opening  bool
	failedAt *clock.Instant
}

// NewManager returns a Manager whose heartbeats are per-key locks of parent.
func NewManager(b *backend.Backend, parent string) *Manager {
	return &Manager{backend: b, parent: parent}
}

// For implements lease.Sessions.
func (m *Manager) For(duration time.Duration) lease.Session {
	if s := m.session(); s != nil && s.heartbeat.Duration == duration && s.Remaining() >= duration/2 {
		return s
	}
	return nil
}

// session returns the current session. If there is none, it opens one in the background.
func (m *Manager) session() *session {
	b := m.backend
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current != nil && !m.current.heartbeat.Hold.Active() {
		m.current = nil
	}
	backingOff := m.failedAt != nil && b.Now().Observed(*m.failedAt) < retryInterval
	if m.current != nil || m.opening || backingOff {
		return m.current
	}
	m.opening = true
	b.Go(func() {
		s, err := m.open()
		if err != nil && b.Open.Err() == nil {
			b.Log.Warn("Cannot open a session; renewing holds individually", "lock", m.parent, "err", err)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.current = s
		m.opening = false
		m.failedAt = nil
		if err != nil {
			m.failedAt = new(b.Now())
		}
	})
	return nil
}

func (m *Manager) open() (*session, error) {
	b := m.backend
	ctx, cancel := context.WithTimeout(b.Open, retryInterval) // the controller might have hundreds of keys to create first
	defer cancel()
	name := fmt.Sprintf("%s.%s-%.8s", m.parent, b.Identity.Label(), uuid.NewUUID())
	if err := acquire.CheckNames(m.parent, name); err != nil {
		return nil, err
	}
	parent, err := b.View(m.parent).Read(ctx, b.Now())
	if err != nil {
		return nil, err
	}
	if err := checkUnlimited(parent.Lock); err != nil {
		return nil, err
	}
	heartbeat, err := acquire.One(ctx, b, name, acquire.Options{Mode: new(v1alpha1.Exclusive), Role: backend.Heartbeat}, &acquire.Progress{})
	if err != nil {
		return nil, err
	}
	s, err := start(ctx, b, heartbeat)
	if err != nil {
		return nil, errors.Join(err, heartbeat.Hold.Release(ctx))
	}
	return s, nil
}

// checkUnlimited rejects a lock that would revoke the heartbeat, and with it every hold in the session.
func checkUnlimited(lock *v1alpha1.DistLock) error {
	if limit := lock.Spec.MaxHoldSeconds; limit != nil {
		return fmt.Errorf("spec.maxHoldSeconds of DistLock %s is %d, which would end all holds in the session: remove it", lock.Name, *limit)
	}
	return nil
}
