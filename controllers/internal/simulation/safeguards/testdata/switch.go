package NAME

import (
	"os"
	"slices"
	"strings"
	"sync"
)

var (
	disabledSafeguards = strings.Split(os.Getenv("DISABLED_SAFEGUARDS"), ",")
	reachedSafeguards  sync.Map
)

// isDisabled reports whether a safeguard is disabled. The first call for each safeguard prints its name.
func isDisabled(name string) bool {
	if _, known := reachedSafeguards.LoadOrStore(name, true); !known {
		os.Stdout.WriteString("reached " + name + "\n")
	}
	return slices.Contains(disabledSafeguards, name)
}

// either returns the replacement for a disabled safeguard, and otherwise the original.
func either[T any](disabled bool, replacement, original T) T {
	if disabled {
		return replacement
	}
	return original
}

// unless calls a check, unless it is disabled.
func unless(disabled bool, check func() error) error {
	if disabled {
		return nil
	}
	return check()
}
