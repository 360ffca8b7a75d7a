package crd

import "flag"

// Property-based tests use a fixed seed, unless RAPID_SEED or -rapid.seed selects another.
func init() {
	if seed := flag.Lookup("rapid.seed").Value; seed.String() == "0" {
		_ = seed.Set("1")
	}
}
