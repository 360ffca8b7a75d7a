//go:build !linux

package linearizability

import "testing"

// Only Linux has mount namespaces, so other systems run without the small disk.

func runWithOwnMounts(m *testing.M) int { return m.Run() }

func smallDisk(string) (string, error) { return "", nil }

func unmount(string) {}
