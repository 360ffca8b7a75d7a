// Package attribution detects and formats who acquires a lock and why.
package attribution

import (
	"fmt"
	"net/url"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/request"
)

// Text formats an attribution as one printable line, which is empty for the zero value. Text that the
// holder chose is quoted, so that it can't pass for another part.
func Text(a v1alpha1.Attribution) string {
	var parts []string
	add := func(format, value string) {
		if value != "" {
			parts = append(parts, fmt.Sprintf(format, value))
		}
	}
	addQuoted := func(format, value string) {
		if value != "" {
			add(format, printable.Quote(value))
		}
	}
	add("user %s (authenticated)", a.User)
	addQuoted("%s (self-declared)", a.DeclaredUser)
	if a.EndTime != nil {
		add("until %s", a.EndTime.Local().Format(time.RFC3339))
	}
	addQuoted("reason %s", a.Reason)
	if IsWebLink(a.Link) {
		add("link %s", a.Link)
	} else {
		add("link %q", a.Link)
	}
	return printable.Line(strings.Join(parts, ", "))
}

// Suffix returns Text in brackets after a space, or "" for the zero value.
func Suffix(a v1alpha1.Attribution) string {
	if text := Text(a); text != "" {
		return " [" + text + "]"
	}
	return ""
}

// Storable returns an attribution that the API server accepts and every client can print. It cuts long text, and omits
// a link that is too long or fails IsWebLink.
func Storable(a v1alpha1.Attribution) v1alpha1.Attribution {
	a.DeclaredUser = StorableText(a.DeclaredUser)
	a.Reason = StorableText(a.Reason)
	if !IsWebLink(a.Link) {
		a.Link = ""
	}
	return request.BoundedAttribution(a)
}

// StorableText replaces invalid UTF-8, and the characters for which kubectl can't print an object as YAML.
func StorableText(text string) string {
	return strings.Map(func(r rune) rune {
		isControl := r >= 0x7f && r <= 0x9f
		if isControl || r == 0xfffe || r == 0xffff {
			return utf8.RuneError
		}
		return r
	}, text)
}

// IsWebLink reports whether a link is an http or https URL without credentials, and so may be clickable.
func IsWebLink(link string) bool {
	u, err := url.Parse(link)
	hasInvisible := strings.ContainsFunc(link, func(r rune) bool { return !unicode.IsPrint(r) })
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" && u.User == nil &&
		!strings.ContainsAny(link, ` "\`) && utf8.ValidString(link) && !hasInvisible
}
