package protocol

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"

	"github.com/distlock-dev/distlock/internal/printable"
)

const (
	maxLockName   = 253 // characters in an object name
	maxEncodedKey = 100 // bytes; longer keys are hashed
	encodedPrefix = "b32--"
	hashedPrefix  = "sha256--"
)

var (
	plainKey    = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`)
	keyEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)
)

// KeyName returns the name of a parent's lock for an arbitrary key. It uses the first form that
// gives a valid name: the key itself, its base32 encoding, or its SHA-256 hash.
//
// The mapping must never change: clients that disagree about it do not exclude each other.
func KeyName(parent, key string) string {
	room := maxLockName - len(parent) - len(".")
	switch {
	case len(key) <= room && plainKey.MatchString(key):
		return parent + "." + key
	case key != "" && len(key) <= maxEncodedKey && len(encodedPrefix)+keyEncoding.EncodedLen(len(key)) <= room:
		return parent + "." + encodedPrefix + keyEncoding.EncodeToString([]byte(key))
	}
	sum := sha256.Sum256([]byte(key))
	return parent + "." + hashedPrefix + hex.EncodeToString(sum[:])
}

// OriginalKey returns the key that KeyName encoded in a lock name. It reports false for plain and
// hashed keys. The key can contain any bytes, so quote it before printing.
func OriginalKey(name string) (string, bool) {
	parent := ParentOf(name)
	key, err := keyEncoding.DecodeString(strings.TrimPrefix(name, parent+"."+encodedPrefix))
	if err != nil || KeyName(parent, string(key)) != name {
		return "", false
	}
	return string(key), true
}

// PrintableName returns a lock name, or comma-separated names, for a message. It decodes encoded keys.
func PrintableName(names string) string {
	all := strings.Split(names, ",")
	for i, name := range all {
		if key, encoded := OriginalKey(name); encoded {
			all[i] = fmt.Sprintf("%s (key %s)", ParentOf(name), printable.Quote(key))
		}
	}
	return strings.Join(all, ",")
}
