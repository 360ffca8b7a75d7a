//go:build race

package locktest_test

// crowdSize is reduced under the race detector, which slows a bubble down about tenfold.
const crowdSize = 300
