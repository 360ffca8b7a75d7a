//go:build !race

package locktest_test

// crowdSize is the number of concurrent calls in the load tests.
const crowdSize = 2000
