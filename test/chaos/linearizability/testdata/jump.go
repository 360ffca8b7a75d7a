package NAME

import (
	"os"
	"strconv"
	"strings"
	"time"
	"unsafe"
)

// jumped shifts the wall clock reading of t by the seconds in the file WALL_CLOCK. Add can't be used, because it also
// shifts the monotonic reading.
func jumped(t time.Time) time.Time {
	text, err := os.ReadFile(os.Getenv("WALL_CLOCK"))
	seconds, bad := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil || bad != nil {
		return t
	}
	// A time with both readings has the wall clock's seconds in bits 30 to 62 of its first word.
	*(*uint64)(unsafe.Pointer(&t)) += uint64(seconds << 30)
	return t
}
