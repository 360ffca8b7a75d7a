package locktest

import "github.com/distlock-dev/distlock/lock/internal/memory"

// Latency imitates the timing of a real cluster.
type Latency = memory.Latency

// SetLatency changes the cluster's timing.
func (s *Server) SetLatency(l Latency) { s.cluster.SetLatency(l) }

// HasLatency reports whether writes take time.
func (s *Server) HasLatency() bool { return s.cluster.HasLatency() }

// Delete deletes a lock.
func (s *Server) Delete(name string) { s.cluster.Delete(name) }
