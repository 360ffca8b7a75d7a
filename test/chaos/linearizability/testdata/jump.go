package NAME

import (
	"os"
	"strconv"
	"strings"
	"time"
	"unsafe"
)

// jumped is t as a wall clock says it that somebody has set: by as many seconds as the
// file WALL_CLOCK says. The monotonic clock goes on as before, so Add does not do.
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
