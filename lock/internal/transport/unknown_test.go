package transport

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const futureLock = `{"apiVersion": "distlock.dev/v1alpha1", "kind": "DistLock", "metadata": {"name": "a", "resourceVersion": "7"}, "status": {
	"fencingToken": 9223372036854774783, "closedSeconds": 5, "future": "status", "futureList": [{"owner": "ends", "future": "unpruned"}],
	"holders": [
		{"owner": "ends", "fencingToken": 1, "future": "ended"},
		{"owner": "regranted", "fencingToken": 2, "future": "earlier hold"},
		{"owner": "stays", "fencingToken": 3, "future": "hold", "ref": {"name": "pod", "future": "ref"}}],
	"queue": [{"owner": "waits", "future": "waiter"}],
	"attributions": [{"owner": "stays", "reason": "cleared", "future": "attribution"}]}}`

// A write keeps the unknown fields of the status and of its surviving entries, however the lock was
// obtained. It restores no known field.
func TestUpdateStatus_KeepsUnknownFields(t *testing.T) {
	written := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		format := "%s"
		switch {
		case r.Method == http.MethodPut:
			body, _ := io.ReadAll(r.Body)
			written <- string(body)
		case r.URL.Query().Has("watch"):
			format = `{"type": "ADDED", "object": %s}`
		case strings.HasSuffix(r.URL.Path, locks):
			format = `{"apiVersion": "distlock.dev/v1alpha1", "kind": "DistLockList", "items": [%s]}`
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, format, futureLock)
	}))
	defer server.Close()
	e, err := NewEndpoint(&rest.Config{Host: server.URL}, "default")
	fixture.Must(t, err)
	c, err := e.Connect(nil)
	fixture.Must(t, err)
	defer c.Close()
	read, err := c.GetLock(t.Context(), "a", time.Minute)
	fixture.Must(t, err)
	list, err := c.ListLocks(t.Context(), metav1.ListOptions{}, time.Minute)
	fixture.Must(t, err)
	w, err := c.WatchLocks(t.Context(), metav1.ListOptions{})
	fixture.Must(t, err)
	defer w.Stop()
	stored, err := c.UpdateStatus(t.Context(), read, read.Status, time.Minute)
	fixture.Must(t, err)
	<-written

	for source, lock := range map[string]*v1alpha1.DistLock{"get": read, "list": &list.Items[0], "watch": (<-w.ResultChan()).Object.(*v1alpha1.DistLock), "update": stored} {
		next := lock.Status.DeepCopy()
		next.Holders = next.Holders[1:]
		next.Holders[0].FencingToken = 4
		next.ClosedSeconds = 0
		next.Attributions[0].Reason = ""
		_, err := c.UpdateStatus(t.Context(), lock, *next, time.Minute)
		fixture.Must(t, err)
		body := <-written
		var kept []string
		for _, match := range regexp.MustCompile(`"future":"(.*?)"`).FindAllStringSubmatch(body, -1) {
			kept = append(kept, match[1])
		}
		slices.Sort(kept)
		if want := []string{"attribution", "hold", "ref", "status", "unpruned", "waiter"}; !slices.Equal(kept, want) {
			t.Errorf("%s: kept %q, want %q", source, kept, want)
		}
		if regexp.MustCompile("closedSeconds|cleared|annotations").MatchString(body) || !strings.Contains(body, "9223372036854774783") {
			t.Errorf("%s: wrote %s", source, body)
		}
	}
}
