package env

// A long manifest is a file in examples/, and its page shows an excerpt: a YAML block that names the file in its first
// line, and has the line "# ..." in place of each part that it omits. Tests follow a page as a user does, who copies the
// whole file.

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// Excerpt matches an excerpt in a page. Its groups are the file's path, relative to the root, and the lines shown.
var Excerpt = regexp.MustCompile("(?s)```yaml\n# Excerpt of (\\S+)\n(.*?)```")

// ExpandedPage returns a page in which each excerpt is replaced by its whole file, after a comment with the file's
// name. The page's path is relative to the root.
func ExpandedPage(t *testing.T, page string) string {
	t.Helper()
	read := func(path string) string {
		text, err := os.ReadFile(filepath.Join(Root(t), path))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	return Excerpt.ReplaceAllStringFunc(read(page), func(block string) string {
		file := Excerpt.FindStringSubmatch(block)[1]
		return "```yaml\n# " + filepath.Base(file) + "\n" + read(file) + "```"
	})
}
