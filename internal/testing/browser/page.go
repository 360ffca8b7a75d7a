package browser

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-rod/rod"
	"github.com/go-rod/rod/lib/input"
	"github.com/go-rod/rod/lib/proto"
)

// Widths of the viewport, in pixels.
const (
	PhoneWidth   = 390
	defaultWidth = 1280
)

// Page is a browser tab. Its methods fail the test on an error.
type Page struct {
	rod   *rod.Page
	width int // zero until Resize
}

// Open opens a URL in a new tab. That has a window of its own, so that all pages of parallel tests are visible.
func (b *Browser) Open(t *testing.T, url string) *Page {
	t.Helper()
	page, err := b.rod.Page(proto.TargetCreateTarget{URL: url, NewWindow: true})
	fail(t, err)
	return &Page{rod: page}
}

// Eval returns the value of a JavaScript script, awaiting it if it is a promise.
func (p *Page) Eval(t *testing.T, script string) any {
	t.Helper()
	done, err := proto.RuntimeEvaluate{Expression: script, AwaitPromise: true, ReturnByValue: true}.Call(p.rod.Timeout(operationTimeout))
	fail(t, err)
	if done.ExceptionDetails != nil {
		t.Fatalf("%s: %v", script, &rod.EvalError{RuntimeExceptionDetails: done.ExceptionDetails})
	}
	return done.Result.Value.Val()
}

// Until waits until a JavaScript expression is true.
func (p *Page) Until(t *testing.T, expression string) {
	t.Helper()
	err := p.rod.Timeout(operationTimeout / 2).Wait(rod.Eval("() => { try { return Boolean(" + expression + ") } catch { return false } }"))
	if err != nil {
		t.Fatalf("waiting for %s: %v; the page shows:\n%s", expression, err, p.Eval(t, "document.body?.innerText"))
	}
}

// AwaitText waits until each text is visible.
func (p *Page) AwaitText(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		p.Until(t, fmt.Sprintf("document.body.innerText.includes(%q)", text))
	}
}

// Press presses and releases a key.
func (p *Page) Press(t *testing.T, key input.Key) {
	t.Helper()
	fail(t, p.rod.Keyboard.Type(key))
}

// Click sends a click to an element once that is visible. count is 2 for the second half of a double click. It uses no
// coordinates, because an update can move the element at any time.
func (p *Page) Click(t *testing.T, selector string, count int) {
	t.Helper()
	p.Until(t, fmt.Sprintf(`((element) => {
		if (!element.checkVisibility()) return false;
		element.scrollIntoView({ block: "nearest" });
		element.dispatchEvent(new MouseEvent("click", { bubbles: true, cancelable: true, detail: %d }));
		return true;
	})(document.querySelector(%q))`, count, selector))
}

// Navigate enters a URL in the address bar.
func (p *Page) Navigate(t *testing.T, url string) {
	t.Helper()
	_, err := proto.PageNavigate{URL: url}.Call(p.rod.Timeout(operationTimeout))
	fail(t, err)
}

// Type inserts text into the focused element.
func (p *Page) Type(t *testing.T, text string) {
	t.Helper()
	fail(t, p.rod.InsertText(text))
}

// Screenshot writes a PNG of the page in a color scheme, "light" or "dark".
func (p *Page) Screenshot(t *testing.T, file, scheme string) {
	t.Helper()
	p.Resize(t, cmp.Or(p.width, defaultWidth))
	fail(t, proto.EmulationSetEmulatedMedia{Features: []*proto.EmulationMediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}.Call(p.rod))
	png, err := p.rod.Screenshot(false, nil)
	fail(t, err)
	fail(t, os.WriteFile(file, png, 0o600))
}

// Capture saves light and dark screenshots, at the page's width and at that of a phone, if DISTLOCK_TEST_PICTURES names a directory.
func (p *Page) Capture(t *testing.T, name string) {
	t.Helper()
	if directory := os.Getenv("DISTLOCK_TEST_PICTURES"); directory != "" {
		for _, width := range []int{PhoneWidth, cmp.Or(p.width, defaultWidth)} {
			p.Resize(t, width)
			for _, scheme := range []string{"light", "dark"} {
				p.Screenshot(t, filepath.Join(directory, fmt.Sprintf("%s-%d-%s.png", name, width, scheme)), scheme)
			}
		}
	}
}

// Resize sets the width of the viewport in pixels, also for screenshots.
func (p *Page) Resize(t *testing.T, width int) {
	t.Helper()
	p.width = width
	fail(t, p.rod.SetViewport(&proto.EmulationSetDeviceMetricsOverride{Width: width, Height: 800, DeviceScaleFactor: 1}))
}
