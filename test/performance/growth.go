package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"
)

// growth shows how costs scale with one parameter.
type growth struct {
	name  string
	of    string // what grows
	each  string // the unit by which writes and CPU time are divided
	delay string // what the latency is measured from and to
	steps []step
}

// step holds the costs for one value of the parameter.
type step struct {
	Of         int
	Writes     float64 // writes to the API server, including those that conflicted
	Server     float64 // the API server's CPU time
	Controller float64 // the controller's CPU time
	Memory     float64 // the controller's peak so far
	Latency    float64 // median
}

// perSecond returns a step's costs per second.
func (s step) perSecond(name, label string) []measure {
	label = fmt.Sprintf("%d %s: ", s.Of, label)
	return []measure{
		{name + "-writes", label + "writes", s.Writes, "per second"},
		{name + "-server", label + "API server's CPU time", s.Server, "ms per second"},
		{name + "-controller", label + "controller's CPU time", s.Controller, "ms per second"},
	}
}

// meter measures resource usage from its creation until read is called.
type meter struct {
	*testbed
	began  time.Time
	before cpuTimes
}

func (s *testbed) newMeter() (meter, error) {
	before, err := s.cpuTimes()
	return meter{s, time.Now(), before}, err
}

// read returns the usage since the meter was created, divided by a number. It counts the writes of the controller and
// of the given clients.
func (m meter) read(of int, among float64, latency []time.Duration, agents ...string) (step, error) {
	now, err := m.cpuTimes()
	if err != nil {
		return step{}, err
	}
	memory, err := peakMemory(m.controller.PID())
	if err != nil {
		return step{}, err
	}
	requests, err := m.allRequests(append(agents, program)...)
	used := now.since(m.before)
	s := step{
		Of: of, Writes: float64(writesSince(requests, m.began)) / among, Server: ms(used[0]) / among,
		Controller: ms(used[2]) / among, Memory: memory / mib, Latency: ms(median(latency)),
	}
	_, _ = fmt.Fprintf(os.Stderr, "bench: %+v\n", s)
	return s, err
}

// writesSince counts mutating requests, except those for leader election.
func writesSince(all []request, began time.Time) (n int) {
	for _, r := range all {
		if !r.received.Before(began) && r.resource != "leases" && !slices.Contains([]string{"GET", "LIST", "WATCH"}, r.verb) {
			n++
		}
	}
	return n
}

// table returns a table with a row for each step.
func (g growth) table() table {
	t := table{name: g.name, head: []string{
		g.of, "writes per " + g.each, "API server's CPU, ms", "controller's CPU, ms", "controller's peak memory, MiB", g.delay + ", median ms",
	}}
	for _, s := range g.steps {
		t.rows = append(t.rows, []string{strconv.Itoa(s.Of), number(s.Writes), number(s.Server), number(s.Controller), number(s.Memory), number(s.Latency)})
	}
	return t
}
