package lease

// prepareToJoin deletes the claim of a hold that can join a session, because the claim would rejoin the
// queue once the hold no longer refers to it. The deletion runs ahead of a renewal, which never waits for it.
func (l *Lease) prepareToJoin() {
	l.mu.Lock()
	sessions := l.sessions
	l.mu.Unlock()
	if l.claim != nil && !l.claimGone.Load() && sessions != nil && sessions.For(l.Duration) != nil {
		l.deleteClaim()
	}
}

// joinSession returns the session that the next renewal binds the hold to, or nil. From now on the
// hold ends with that session, because the outcome of the renewal might never be known.
func (l *Lease) joinSession() Session {
	l.mu.Lock()
	joined, sessions := l.session, l.sessions
	l.mu.Unlock()
	switch {
	case sessions == nil:
		return nil
	case joined != nil:
		return joined
	}
	s := sessions.For(l.Duration)
	claimRemains := l.claim != nil && !l.claimGone.Load()
	if s == nil || claimRemains {
		return nil
	}
	s.Add(l)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.session = s
	return s
}

// stopJoining makes an unbound lease renew individually, because a policy can forbid sessions.
func (l *Lease) stopJoining() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stored == l.Duration {
		l.sessions = nil
	}
}
