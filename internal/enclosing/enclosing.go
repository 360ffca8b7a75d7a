// Package enclosing passes holds to child processes through the environment, so that a nested
// acquisition is detected instead of deadlocking.
package enclosing

import (
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// outerEnv lists the holds around the innermost one, as space-separated NAME=TOKEN pairs.
const outerEnv = "DISTLOCK_OUTER_HOLDS"

// Holds maps lock names to the fencing tokens of the holds that a process runs under.
type Holds map[string][]int64

// FromEnv returns the holds of the Job and the commands that enclose this process. The environment
// can be stale, so a token counts only while the stored lock shows it.
func FromEnv() Holds {
	holds := Holds{}
	for _, pair := range pairs() {
		names, value, _ := strings.Cut(pair, "=")
		token, err := strconv.ParseInt(value, 10, 64)
		for _, name := range protocol.LockNames(names) {
			if name = path.Base(name); err == nil && !slices.Contains(holds[name], token) { // Base drops NAMESPACE/
				holds[name] = append(holds[name], token)
			}
		}
	}
	return holds
}

// Environ returns the environment for a child process that runs under a hold.
func Environ(name string, token int64, slot string) []string {
	return append(os.Environ(), outerEnv+"="+strings.Join(pairs(), " "),
		v1alpha1.LockNameEnv+"="+name, v1alpha1.TokenEnv+"="+strconv.FormatInt(token, 10), v1alpha1.SlotEnv+"="+slot)
}

func pairs() []string {
	all := strings.Fields(os.Getenv(outerEnv))
	if name := os.Getenv(v1alpha1.LockNameEnv); name != "" {
		all = append(all, name+"="+os.Getenv(v1alpha1.TokenEnv))
	}
	return all
}

// SlotOf returns the slots of the innermost enclosing hold if it has this token, and otherwise "".
func SlotOf(token int64) string {
	if os.Getenv(v1alpha1.TokenEnv) != strconv.FormatInt(token, 10) {
		return ""
	}
	return os.Getenv(v1alpha1.SlotEnv)
}
