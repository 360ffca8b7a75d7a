package locktest

import "time"

// SetLag delays the controller and status.waiting, as in a real cluster.
func (s *Server) SetLag(d time.Duration) { s.cluster.SetLag(d) }
