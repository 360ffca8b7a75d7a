package ui

import (
	"net/http"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/loopback"
)

// headers prevent the page from running, loading or sending to anything outside its origin.
var headers = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' blob:; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
	"Referrer-Policy":              "no-referrer",
	"X-Content-Type-Options":       "nosniff",
	"Cross-Origin-Opener-Policy":   "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Cache-Control":                "no-store",
}

// guard rejects requests from other websites by their Origin header, and DNS rebinding by the Host header.
func guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range headers {
			w.Header().Set(name, value)
		}
		switch origin := r.Header.Get("Origin"); {
		case !loopback.IsHost(r.Host):
			writeError(w, http.StatusForbidden, "Host: %q: must be localhost or 127.0.0.1: use it in the URL", r.Host)
		case origin != "" && origin != "http://"+r.Host:
			writeError(w, http.StatusForbidden, "Origin: %q: other websites may not use this page", origin)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
