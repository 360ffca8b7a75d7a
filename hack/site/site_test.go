// Package site builds the manual's site, and uses it in a real browser.
package site

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/go-rod/rod/lib/input"

	"github.com/distlock-dev/distlock/internal/testing/browser"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// The site builds without a warning, and works below a path, as on GitHub Pages.
func TestSite_InBrowser_Slow(t *testing.T) {
	dir := build(t)
	server := httptest.NewServer(http.StripPrefix("/distlock", http.FileServer(http.Dir(dir))))
	t.Cleanup(server.Close)
	root := server.URL + "/distlock/"
	b := browser.Start(t)
	t.Run("Markdown", func(t *testing.T) { expectRenderedMarkdown(t, dir) })
	t.Run("search", func(t *testing.T) { expectSearchResults(t, b.Open(t, root)) })
	t.Run("diagrams and resources", func(t *testing.T) {
		page := b.Open(t, root+"concepts/how-it-works/")
		page.Until(t, `document.querySelector("div.mermaid")?.offsetHeight > 50 && !document.querySelector("pre.mermaid")`)
		foreign := page.Eval(t, `performance.getEntriesByType("resource").map(r => r.name).filter(url => !url.startsWith(location.origin)).join()`)
		if foreign != "" {
			t.Errorf("the page loads %s", foreign)
		}
		page.Eval(t, `document.querySelector("[data-md-color-scheme=slate][type=radio]").click()`)
		page.Until(t, `document.body.dataset.mdColorScheme == "slate"`)
		page.Capture(t, "site-diagrams")
	})
	t.Run("phone", func(t *testing.T) {
		page := b.Open(t, root+"jobs/run-once/")
		page.Resize(t, 375)
		page.Until(t, `document.querySelector("[data-clipboard-target]")`)
		page.Until(t, "document.documentElement.scrollWidth <= 375")
		page.Capture(t, "site-phone")
	})
}

func build(t *testing.T) (dir string) {
	t.Helper()
	mkdocs := filepath.Join(env.Root(t), "bin", "mkdocs")
	if _, err := os.Stat(mkdocs); err != nil {
		suite.MissingTool(t, "MkDocs", "run `make test-tools`")
	}
	dir = t.TempDir()
	cmd := exec.CommandContext(t.Context(), mkdocs, "build", "--strict", "--config-file", "hack/site/mkdocs.yml", "--site-dir", dir)
	cmd.Dir = env.Root(t)
	cmd.Env = append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return dir
}

// expectRenderedMarkdown looks for what GitHub renders as a table, a list or code, and MkDocs as plain text.
func expectRenderedMarkdown(t *testing.T, dir string) {
	t.Helper()
	code := regexp.MustCompile(`(?s)<pre.*?</pre>|<!--.*?-->`)
	unrendered := regexp.MustCompile("(?m)^ {0,3}(\\|[ -]*---|```|- [A-Z<]|\\d\\. [A-Z<]).*")
	fixture.Must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".html") {
			return err
		}
		html, err := os.ReadFile(filepath.Join(dir, name))
		for _, line := range unrendered.FindAll(code.ReplaceAll(html, nil), 1) {
			t.Errorf("%s shows %.80q: put an empty line before that block", name, line)
		}
		return err
	}))
}

// expectSearchResults checks that each search has its page among the first three.
func expectSearchResults(t *testing.T, page *browser.Page) {
	t.Helper()
	page.Resize(t, 1280)
	const status = `document.querySelector(".md-search-result__meta").textContent`
	page.Until(t, status+`.includes("Type to start")`)
	for query, want := range map[string]string{
		"priority":                 "jobs/priority/",
		"job suspended":            "operations/troubleshooting/",
		"semaphore":                "locks/semaphore/",
		"skip if running":          "jobs/skip/",
		"stuck":                    "operations/stuck-lock/",
		"lease":                    "services/lease/",
		"python":                   "services/python/",
		"migration":                "services/migrations/",
		"github actions":           "scripts/pipelines/",
		"uninstall":                "getting-started/uninstall/",
		"security":                 "operations/security/",
		"rbac":                     "operations/rbac/",
		"force unlock":             "operations/stuck-lock/",
		"ttl":                      "locks/time-limits/",
		"read write lock":          "locks/read-write/",
		"kubectl lock":             "scripts/commands/",
		"how do I release a lock":  "operations/stuck-lock/",
		"singleton":                "services/leader-election/",
		"controller down":          "operations/troubleshooting/",
		"who holds the lock":       "operations/troubleshooting/",
		"job never starts":         "operations/troubleshooting/",
		"timeout waiting for lock": "operations/troubleshooting/",
	} {
		page.Eval(t, `document.querySelector(".md-search__input").focus(); document.querySelector(".md-search__input").select()`)
		page.Press(t, input.Backspace)
		page.Until(t, status+`.includes("Type to start")`)
		page.Type(t, query)
		page.Press(t, input.End) // the theme searches when a key is released
		const firstLinks = `[...document.querySelectorAll(".md-search-result__item > a:first-child")]`
		page.Until(t, status+`.includes("matching") && `+firstLinks+`.length >= Math.min(3, parseInt(`+status+`) || 0)`)
		found := strings.Fields(page.Eval(t, firstLinks+`.slice(0, 3).map(a => a.pathname).join(" ")`).(string))
		if !slices.Contains(found, "/distlock/"+want) {
			t.Errorf("%q finds %v, but not %s", query, found, want)
		}
	}
	page.Capture(t, "site-search")
}
