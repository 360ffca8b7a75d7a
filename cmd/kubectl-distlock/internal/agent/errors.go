package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock"
)

func reject(w http.ResponseWriter, status int, format string, args ...any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	writeJSON(w, map[string]string{"error": fmt.Sprintf(format, args...)})
}

func writeJSON(w http.ResponseWriter, value any) {
	_ = json.NewEncoder(w).Encode(value) //nolint:errchkjson // a failed write cancels the request's context
}

// fieldNames has the API's names for the options of package lock.
var fieldNames = map[lockerr.Option]string{
	lockerr.Wait: "waitSeconds", lockerr.NoWait: "0", lockerr.Lease: "leaseSeconds", lockerr.Ahead: "aheadSeconds", lockerr.Permits: "permits", lockerr.Once: "once",
	lockerr.Shared: "mode Shared", lockerr.Exclusive: "mode Exclusive", lockerr.Reentrant: "reentrant", lockerr.Key: "the field key or keys",
}

// rejectNested responds to a request that the hold in its field within blocks. The status is that of a held lock, because
// only the client knows whether that hold can end while the request waits.
func rejectNested(w http.ResponseWriter, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusConflict)
	writeJSON(w, map[string]any{"error": lockerr.Message(err, fieldNames) + "; do not share a hold with work that can outlast it", "nested": true})
}

func rejectAcquisition(w http.ResponseWriter, err error) {
	status, message := http.StatusBadGateway, lockerr.Message(err, fieldNames)
	switch held, isHeld := errors.AsType[*lockerr.HeldError](err); {
	case errors.Is(err, lock.ErrInvalid):
		status = http.StatusBadRequest
	case errors.Is(err, lock.ErrNoLock):
		status = http.StatusNotFound
	case errors.Is(err, lockerr.ErrInherited): // clients skip their work on 409, but no other process is doing it
		status = http.StatusBadRequest
		message = "the agent's own Job or kubectl distlock run holds the lock: " + message
	case errors.Is(err, lock.ErrNested):
		rejectNested(w, err)
		return
	case isHeld:
		status = http.StatusConflict
		if errors.Is(err, context.DeadlineExceeded) {
			message = held.Error() + ": not granted within waitSeconds"
		}
	case errors.Is(err, lockerr.ErrNoController), errors.Is(err, lock.ErrBusy), errors.Is(err, lock.ErrTooManyKeys), errors.Is(err, lock.ErrClosed):
		status = http.StatusServiceUnavailable
	case lacksPermission(err):
		status = http.StatusForbidden
	}
	reject(w, status, "%s", message)
}

// rejectUnknownTestLock replaces the usual remedy, which would create the lock in the real cluster.
func rejectUnknownTestLock(w http.ResponseWriter, names []string) {
	parents := make([]string, len(names))
	for i, name := range names {
		parents[i] = cmp.Or(protocol.ParentOf(name), name)
	}
	reject(w, http.StatusNotFound, "%v: DistLock %s: check the name, and that the arguments of kubectl distlock test-agent include %s",
		lock.ErrNoLock, strings.Join(names, ","), strings.Join(slices.Compact(parents), " "))
}

// rejectHold responds to a failed check or release.
func rejectHold(w http.ResponseWriter, err error) {
	status := http.StatusBadGateway
	switch {
	case errors.Is(err, lock.ErrNotRecorded) && errors.Is(err, lock.ErrUnavailable): // a retry can still record it
	case lockerr.IsLoss(err), errors.Is(err, lock.ErrNotHeld):
		status = http.StatusGone
	case lacksPermission(err):
		status = http.StatusForbidden
	}
	reject(w, status, "%v", err)
}

// lacksPermission excludes the denials of a starting API server, which are temporary.
func lacksPermission(err error) bool {
	return apierrors.IsForbidden(err) && !errors.Is(err, lock.ErrUnavailable)
}
