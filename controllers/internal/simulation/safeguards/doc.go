// Package safeguards checks that the simulator's search finds mistakes. It contains only tests.
//
// It builds the simulator once, with an overlay in which an environment variable disables one of the reconciler's
// safeguards, and then runs only the search:
//
//	go test ./controllers/internal/simulation/safeguards -v -timeout 0 -disable found
package safeguards
