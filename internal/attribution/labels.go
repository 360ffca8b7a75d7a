package attribution

import (
	"cmp"
	"regexp"
	"strings"
)

// This file encodes a pod, or a user and host, for the name of a client's claim or session. HolderName decodes it.

// ClaimantSeparator precedes the pod or host in the name of a client's claim.
const ClaimantSeparator = "--by-"

// hostSeparator replaces the @ of USER@HOST in a label.
const hostSeparator = "--at-"

var notInLabels = regexp.MustCompile("[^a-z0-9]+")

// Label returns a name as a DNS label without consecutive hyphens.
func Label(name string) string { return shortLabel(name, 63) }

func shortLabel(name string, length int) string {
	name = notInLabels.ReplaceAllString(strings.ToLower(name), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), length)], "-"), "client")
}

// ClientLabel returns USER@HOST, or only a host, as a DNS label from which HolderName recovers both parts.
func ClientLabel(userAndHost string) string {
	at := strings.LastIndexByte(userAndHost, '@')
	if at < 0 {
		return Label(userAndHost)
	}
	return shortLabel(userAndHost[:at], 18) + hostSeparator + shortLabel(userAndHost[at+1:], 40)
}

// clientName reverses ClientLabel, as far as that is possible.
func clientName(label string) string { return strings.Replace(label, hostSeparator, "@", 1) }
