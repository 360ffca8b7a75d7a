// Package overlay patches source files for one build, without changing the tree.
package overlay

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Patch modifies a source file.
type Patch struct {
	File string // its path from the top of the tree
	Old  string // this text must be in the file once; empty: the file is new
	New  string
}

// Write applies patches in order, writes the patched copies into dir, and returns the -overlay flag for go build. It
// fails if a patch no longer applies.
func Write(tree, dir string, patches []Patch) (flag string, err error) {
	files := map[string]string{}
	for _, p := range patches {
		text, changed := files[p.File]
		if p.Old != "" && !changed {
			original, err := os.ReadFile(filepath.Join(tree, p.File))
			if err != nil {
				return "", err
			}
			text = string(original)
		}
		if n := strings.Count(text, p.Old); p.Old != "" && n != 1 {
			return "", fmt.Errorf("%s has %d times: %s", p.File, n, p.Old)
		}
		files[p.File] = strings.Replace(text, p.Old, p.New, 1)
	}
	replace := map[string]string{}
	for file, text := range files {
		copied := filepath.Join(dir, strings.ReplaceAll(file, "/", "_")+".txt") // a .go file in bin/ would break ./...
		if err := os.WriteFile(copied, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(tree, file)] = copied
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return "-overlay=" + path, os.WriteFile(path, list, 0o600)
}
