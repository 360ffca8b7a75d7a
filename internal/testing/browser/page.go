package browser

import (
	"encoding/base64"
	"fmt"
	"os"
	"testing"
)

// Page is a tab of a Browser. Its methods fail the test that they can't do their work in.
type Page struct {
	browser *Browser
	session string
}

// Open opens a URL in a new tab.
func (b *Browser) Open(t *testing.T, url string) *Page {
	t.Helper()
	var target struct{ TargetID string }
	fail(t, b.call("", "Target.createTarget", map[string]any{"url": "about:blank"}, &target))
	var attached struct{ SessionID string }
	fail(t, b.call("", "Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached))
	p := &Page{b, attached.SessionID}
	p.Go(t, url)
	return p
}

// Go goes to another URL.
func (p *Page) Go(t *testing.T, url string) {
	t.Helper()
	p.do(t, "Page.navigate", map[string]any{"url": url}, nil)
}

func (p *Page) do(t *testing.T, method string, params map[string]any, into any) {
	t.Helper()
	fail(t, p.browser.call(p.session, method, params, into))
}

// Eval returns the value of a JavaScript expression. It waits for a promise.
func (p *Page) Eval(t *testing.T, expression string) any {
	t.Helper()
	var done struct {
		Result           struct{ Value any }
		ExceptionDetails *struct {
			Text      string
			Exception struct{ Description string }
		}
	}
	p.do(t, "Runtime.evaluate", map[string]any{"expression": expression, "awaitPromise": true, "returnByValue": true}, &done)
	if e := done.ExceptionDetails; e != nil {
		t.Fatalf("%s: %s %s", expression, e.Text, e.Exception.Description)
	}
	return done.Result.Value
}

// Until waits until a JavaScript expression is true, which is looked at before each frame.
func (p *Page) Until(t *testing.T, expression string) {
	t.Helper()
	if p.Eval(t, fmt.Sprintf(`new Promise((done) => {
		const end = Date.now() + %d;
		const look = () => { let is = false; try { is = %s } catch {} if (is) done(true); else if (Date.now() > end) done(false); else setTimeout(look, 20); };
		look();
	})`, patience.Milliseconds()/2, expression)) != true {
		t.Fatalf("never: %s; the page says:\n%s", expression, p.Text(t))
	}
}

// Shows waits until the page says a text, and the text can be seen.
func (p *Page) Shows(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		p.Until(t, fmt.Sprintf("document.body.innerText.includes(%q)", text))
	}
}

// Text returns what a user can read on the page.
func (p *Page) Text(t *testing.T) string {
	t.Helper()
	return fmt.Sprint(p.Eval(t, "document.body?.innerText"))
}

// keys are those that type no text, by their names in KeyboardEvent.key.
var keys = map[string]int{"Tab": 9, "Enter": 13, "Escape": 27, " ": 32, "ArrowLeft": 37, "ArrowUp": 38, "ArrowRight": 39, "ArrowDown": 40}

// Press presses keys, one after the other.
func (p *Page) Press(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		event := map[string]any{"type": "keyDown", "key": name, "code": name, "windowsVirtualKeyCode": keys[name]}
		switch name {
		case "Enter":
			event["text"] = "\r"
		case " ":
			event["text"], event["code"] = " ", "Space"
		}
		p.do(t, "Input.dispatchKeyEvent", event, nil)
		event["type"] = "keyUp"
		delete(event, "text")
		p.do(t, "Input.dispatchKeyEvent", event, nil)
	}
}

// Type types a text where the focus is.
func (p *Page) Type(t *testing.T, text string) {
	t.Helper()
	p.do(t, "Input.insertText", map[string]any{"text": text}, nil)
}

// Look says how large the window is, in pixels, and whether the user likes it dark.
func (p *Page) Look(t *testing.T, width, height int, dark bool) {
	t.Helper()
	scheme := "light"
	if dark {
		scheme = "dark"
	}
	p.do(t, "Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
	p.do(t, "Emulation.setEmulatedMedia", map[string]any{"features": []map[string]any{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// Picture writes a PNG of what can be seen.
func (p *Page) Picture(t *testing.T, file string) {
	t.Helper()
	var shot struct{ Data string }
	p.do(t, "Page.captureScreenshot", map[string]any{"format": "png"}, &shot)
	png, err := base64.StdEncoding.DecodeString(shot.Data)
	fail(t, err)
	fail(t, os.WriteFile(file, png, 0o600))
}
