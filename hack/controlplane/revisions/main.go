// Command revisions creates an etcd data directory whose revisions, and so resourceVersions, start above a number.
// Usage: revisions DIRECTORY NUMBER.
package main

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"go.etcd.io/bbolt"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "revisions:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("want DIRECTORY NUMBER, not %q", args)
	}
	number, err := strconv.ParseInt(args[1], 10, 64)
	if err != nil || number < 1 {
		return fmt.Errorf("%q is not a revision", args[1])
	}
	dir := filepath.Join(args[0], "member", "snap")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	db, err := bbolt.Open(filepath.Join(dir, "db"), 0o600, nil)
	if err != nil {
		return err
	}
	if err := db.Update(func(tx *bbolt.Tx) error { return compactedUpTo(tx, number) }); err != nil {
		return err
	}
	return db.Close()
}

// compactedUpTo records a compaction at a revision, from which an empty etcd continues.
func compactedUpTo(tx *bbolt.Tx, revision int64) error {
	meta, err := tx.CreateBucketIfNotExists([]byte("meta"))
	if err != nil {
		return err
	}
	value := binary.BigEndian.AppendUint64(nil, uint64(revision)) //nolint:gosec // revisions are not negative
	value = append(value, '_')
	return meta.Put([]byte("finishedCompactRev"), binary.BigEndian.AppendUint64(value, 0))
}
