package attribution

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/printable"
)

// plainName matches a name that can't pass for another part of a Summary.
var plainName = regexp.MustCompile(`^[\pL\pN@._+:/#=-]*$`)

// IsShared reports whether a username seems not to name a person, as that of an administrator or a service account.
func IsShared(user string) bool {
	return strings.Contains(user, ":") || strings.Contains(strings.ToLower(user), "admin")
}

// PersonName returns the name by which colleagues know a holder, or "". That is the authenticated user, unless it IsShared. It
// is neither quoted nor escaped, so display Person instead.
func PersonName(a v1alpha1.Attribution) string {
	if IsShared(a.User) {
		return cmp.Or(a.DeclaredUser, a.User)
	}
	return cmp.Or(a.User, a.DeclaredUser)
}

// Person returns PersonName for display. It quotes a name that could pass for other text.
func Person(a v1alpha1.Attribution) string {
	name := PersonName(a)
	if !plainName.MatchString(name) {
		return printable.Quote(name)
	}
	return name
}

// MatchesPerson reports whether an argument names the person behind a hold, either as they would type it or as it is displayed.
func MatchesPerson(given string, a v1alpha1.Attribution) bool {
	return given != "" && (given == PersonName(a) || given == Person(a))
}

// Summary describes a hold as in "anna, until 17:00, load test", in the time zone of now. name stands in for an unknown
// person. The result is one printable line.
func Summary(a v1alpha1.Attribution, name string, now time.Time) string {
	return summary(a, name, now, "")
}

// StoredSummary is Summary for a message in the cluster, whose readers can be in any time zone.
func StoredSummary(a v1alpha1.Attribution, name string, now time.Time) string {
	return summary(a, name, now.UTC(), " UTC")
}

func summary(a v1alpha1.Attribution, name string, now time.Time, zone string) string {
	text := cmp.Or(Person(a), name)
	if a.EndTime != nil {
		text += ", until " + Clock(a.EndTime.Time, now) + zone
	}
	if a.Reason != "" {
		text += ", " + a.Reason
	}
	return printable.Line(text)
}

// Details is the Suffix of the parts that Summary leaves out.
func Details(a v1alpha1.Attribution) string {
	return Suffix(v1alpha1.Attribution{User: a.User, DeclaredUser: a.DeclaredUser, Link: a.Link})
}

const (
	timeOfDay   = "15:04"
	dateAndTime = "2006-01-02 15:04"
)

// Clock formats a time in the time zone of now, with the date unless that is the same.
func Clock(t, now time.Time) string {
	t = t.In(now.Location())
	if t.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return t.Format(timeOfDay)
	}
	return t.Format(dateAndTime)
}

// storedTime matches a time from StoredSummary, or one in RFC 3339 and UTC.
var storedTime = regexp.MustCompile(`, until (\d{4}-\d\d-\d\d )?\d\d:\d\d UTC|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// Localize converts the times in the message of an event to the time zone of now. written is the time of the event.
func Localize(message string, written, now time.Time) string {
	return storedTime.ReplaceAllStringFunc(message, func(stored string) string {
		if t, err := time.Parse(time.RFC3339, stored); err == nil {
			return t.In(now.Location()).Format(time.RFC3339)
		}
		end := strings.TrimSuffix(strings.TrimPrefix(stored, ", until "), " UTC")
		if len(end) == len(timeOfDay) {
			end = written.UTC().Format(time.DateOnly) + " " + end
		}
		t, err := time.Parse(dateAndTime, end)
		if err != nil {
			return stored
		}
		return ", until " + Clock(t, now)
	})
}
