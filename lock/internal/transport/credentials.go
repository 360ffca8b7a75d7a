package transport

import "github.com/distlock-dev/distlock/internal/lockerr"

// blockedByPlugin returns an error that matches ErrUnavailable if requests are waiting for the credential plugin.
func (e *Endpoint) blockedByPlugin() error {
	if err := e.credentials.Blocked(); err != nil {
		return lockerr.Unavailable(err)
	}
	return nil
}
