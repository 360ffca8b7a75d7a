package events

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	eventsclient "k8s.io/client-go/kubernetes/typed/events/v1"

	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// A long note is truncated at a character boundary.
func TestEvents_LongNoteTruncated(t *testing.T) {
	for _, before := range []string{"", "a", "ab"} {
		note := truncate(before + strings.Repeat("€", 500))
		if len(note) > 1024 || !utf8.ValidString(note) || !strings.HasSuffix(note, "€…") {
			t.Errorf("%d bytes, valid: %t, ends in %q", len(note), utf8.ValidString(note), note[len(note)-9:])
		}
	}
	if short := "DistLock ledger"; truncate(short) != short {
		t.Errorf("a short note became %q", truncate(short))
	}
}

// unavailableAPI is an API server that stores no event before its end.
type unavailableAPI struct {
	eventsclient.EventsV1Interface
	eventsclient.EventInterface
	end    time.Time
	stored bool
}

func (o *unavailableAPI) Events(string) eventsclient.EventInterface { return o }

func (o *unavailableAPI) Create(_ context.Context, e *eventsv1.Event, _ metav1.CreateOptions) (*eventsv1.Event, error) {
	if time.Now().Before(o.end) {
		return nil, errors.New("connection refused")
	}
	o.stored = true
	return e, nil
}

// An event outlasts a short outage, but does not delay later events indefinitely.
func TestRecorder_RetriesDuringOutage(t *testing.T) {
	for length, want := range map[time.Duration]bool{90 * time.Second: true, time.Hour: false} {
		virtualtime.Run(t, func(t *testing.T) {
			api := &unavailableAPI{end: time.Now().Add(length)}
			(&Recorder{api: api}).store(t.Context(), &eventsv1.Event{})
			if api.stored != want {
				t.Errorf("after an outage of %s, stored is %t", length, api.stored)
			}
		})
	}
}
