package cluster

import "testing"

// Two components never get the same port, even if the first one is not listening yet.
func TestFreePorts_NeverRepeats(t *testing.T) {
	returned := map[int]bool{}
	for range 1000 {
		ports, err := FreePorts(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		if returned[ports[0]] {
			t.Fatalf("port %d was returned twice", ports[0])
		}
		returned[ports[0]] = true
	}
}
