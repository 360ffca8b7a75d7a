//go:build unix && !linux

package supervisor

// guard is always nil on this platform, where SIGTERM goes to the whole process group.
type guard struct{}

func startGuard(string) (*guard, error) { return nil, nil }

func (*guard) follow(int) {}

func (*guard) detach() {}

func (*guard) isWatching() bool { return false }

func (*guard) dismiss() {}
