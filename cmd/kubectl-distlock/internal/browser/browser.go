// Package browser opens a URL without exposing it to the machine's other users.
package browser

import (
	"context"
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
)

// Open opens a URL in the user's browser, if there is one. Other users can see command arguments, so it passes the
// browser a private file that redirects to the URL. The returned function removes that file.
func Open(ctx context.Context, url string) (forget func()) {
	program := browserCommand()
	if program == nil {
		return func() {}
	}
	dir, err := os.MkdirTemp("", "distlock-ui-")
	if err != nil {
		return func() {}
	}
	file := filepath.Join(dir, "open.html")
	page := fmt.Sprintf("<!doctype html><meta charset=utf-8><title>DistLock</title><meta http-equiv=refresh content=\"0;url=%s\">", html.EscapeString(url))
	if os.WriteFile(file, []byte(page), 0o600) == nil {
		cmd := exec.CommandContext(context.WithoutCancel(ctx), program[0], append(program[1:], file)...) // the launcher may be the browser itself
		cmd.SysProcAttr = ownSession()
		go func() { _ = cmd.Run() }() // if it fails, the user has the URL
	}
	return func() { _ = os.RemoveAll(dir) }
}

// browserCommand returns the command that opens a file in the browser, or nil without a display.
func browserCommand() []string {
	switch {
	case os.Getenv("SSH_CONNECTION") != "":
		return nil
	case runtime.GOOS == "darwin":
		return []string{"open"}
	case runtime.GOOS == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}
	case os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "":
		return nil
	}
	return []string{"xdg-open"}
}
