// Package simulation tests the controller by deterministic simulation. It contains only tests. The files
// with the prefix sim_ are the simulator itself, and each other file has the tests of one subject.
//
// Two replicas of the real reconciler per cluster run against in-memory API servers, in virtual time,
// one coroutine at a time. A seed determines the configuration, the workload, every latency and
// every fault, so a failure replays exactly:
//
//	go test ./controllers/internal/simulation -run TestRandomSchedules -seeds 10000 -v
//	go test ./controllers/internal/simulation -run TestRandomSchedules -first-seed 42 -seeds 1 -trace-lines 500
//
// A search also tries every fault at every step of some short scenarios:
//
//	go test ./controllers/internal/simulation -run TestSearch -faults 1 -v
//
// The Job controller, the kubelet, the policies for a pod's status and users are models. Programs use
// internal/protocol, but not package lock. Sessions and clock offsets occur only in scripted scenarios.
// Quorum locks and clocks that run at different rates are not simulated.
package simulation
