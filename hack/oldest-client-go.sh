#!/usr/bin/env bash
# Checks that a module which pins the oldest supported client-go, as docs/reference/go-client.md describes, can be tidied and
# can compile the public packages. It uses the replace directives from that page.
set -euo pipefail
cd "$(dirname "$0")/.."

tree=$PWD module=$(go list -m) work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
go build -o "$work/typecheck" ./hack/typecheck
cp go.sum "$work"
cd "$work"
{
  printf 'module example.com/pinned\ngo 1.26.0\nrequire %s v0.0.0\nreplace %s => "%s"\n' "$module" "$module" "$tree"
  sed -n '/^replace ($/,/^)$/p' "$tree/docs/reference/go-client.md"
} >go.mod
{
  echo 'package pinned'
  printf 'import _ "%s"\n' "$module"/{lock,lock/locktest,fence}
} >pinned.go

export CGO_ENABLED=0 GOWORK=off
go mod tidy # which also resolves the imports of our tests
go list -deps -json . | ./typecheck
version=$(go list -m -f '{{.Replace.Version}}' k8s.io/client-go) # fails if the page has no replace directive
echo "oldest-client-go: the public packages compile with client-go $version"
