// Package compat lists the earlier versions that the checkout must stay compatible with. Shell scripts
// read versions.txt directly.
package compat

import (
	_ "embed"
	"strings"
)

//go:embed versions.txt
var file string

// Version is an earlier version of DistLock.
type Version struct {
	Name   string // such as 0.1.0
	Commit string
}

// Versions returns the earlier versions, oldest first.
func Versions() []Version {
	var all []Version
	for line := range strings.Lines(file) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			name, commit, _ := strings.Cut(line, " ")
			all = append(all, Version{Name: name, Commit: commit})
		}
	}
	return all
}
