package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Nodes as kind, minikube, k3d and other distributions register them.
const (
	kindNode     = `{"metadata": {"name": "my-dev-control-plane"}, "spec": {"providerID": "kind://podman/my-dev/my-dev-control-plane"}}`
	minikubeNode = `{"metadata": {"name": "my-dev", "labels": {"minikube.k8s.io/name": "my-dev"}}}`
	k3dNodes     = `{"metadata": {"name": "k3d-my-dev-agent-0"}}, {"metadata": {"name": "k3d-my-dev-server-0"}}`
	k3sNode      = `{"metadata": {"name": "server-0"}, "spec": {"providerID": "k3s://server-0"}}`
	mixedNodes   = `{"status": {"nodeInfo": {"operatingSystem": "linux", "architecture": "arm64"}}},
		{"status": {"nodeInfo": {"operatingSystem": "linux", "architecture": "s390x"}}},
		{"status": {"nodeInfo": {"operatingSystem": "linux", "architecture": "arm64"}}},
		{"status": {"nodeInfo": {"operatingSystem": "windows", "architecture": "amd64"}}}`
)

func nodesOf(t *testing.T, items string) (nodes []node) {
	t.Helper()
	must(t, json.Unmarshal([]byte("["+items+"]"), &nodes))
	return nodes
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantResult checks the prefix of the error or, if there is none, of the value.
func wantResult(t *testing.T, input string, value any, err error, want string) {
	t.Helper()
	if err != nil {
		value = err
	}
	if got := fmt.Sprint(value); !strings.HasPrefix(got, want) {
		t.Errorf("%s: got %s, want %s", input, got, want)
	}
}

// Each local cluster is loaded by its own tool and name, and any other needs IMAGE.
func TestPublisher_SelectsLoaderFromNodes(t *testing.T) {
	for nodes, want := range map[string]string{
		kindNode:     "{kind [load image-archive --name my-dev]}",
		minikubeNode: "{minikube [image load --profile my-dev]}",
		k3dNodes:     "{k3d [image import --cluster my-dev]}",
		k3sNode:      "IMAGE is not set",
	} {
		to, err := publisherFor("", &cluster{nodes: nodesOf(t, nodes)})
		wantResult(t, nodes, to, err, want)
	}
}

// Docker Desktop's cluster is refused before the build if kind is missing or cannot see its nodes.
func TestPublisher_DockerDesktop(t *testing.T) {
	const refused = "this is Docker Desktop's cluster"
	nodes := nodesOf(t, `{"spec": {"providerID": "kind://docker/desktop/desktop-control-plane"}}`)
	for script, want := range map[string]string{
		"":                             refused,
		"echo No kind nodes found >&2": refused,
		"echo desktop-control-plane":   "<nil>",
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		if script != "" {
			must(t, os.WriteFile(filepath.Join(dir, "kind"), []byte("#!/bin/sh\n"+script), 0o700))
		}
		to, err := publisherFor("", &cluster{nodes: nodes})
		must(t, err)
		wantResult(t, script, nil, to.check(t.Context(), []string{"arm64"}), want)
	}
}

// IMAGE must name its registry, and takes precedence over a loader.
func TestPublisher_ValidatesImage(t *testing.T) {
	for image, want := range map[string]string{
		"registry.example.com/team/distlock": "registry.example.com/team/distlock",
		"localhost:5001/distlock:dev":        "localhost:5001/distlock:dev",
		"docker.io/team/distlock":            "docker.io/team/distlock",
		"team/distlock":                      `IMAGE is "team/distlock"`,
		"example.com/DistLock":               `IMAGE is "example.com/DistLock"`,
		"example.com/distlock@sha256:0123":   `IMAGE is "example.com/distlock@sha256:0123"`,
	} {
		to, err := publisherFor(image, &cluster{nodes: nodesOf(t, kindNode)})
		wantResult(t, image, to, err, want)
	}
}

// Only a local cluster is changed without consent, and CONFIRM never applies to another context.
func TestConfirm_RequiredUnlessClusterIsLocal(t *testing.T) {
	const agreed, refused = "<nil>", "nothing was changed"
	for name, tc := range map[string]struct{ nodes, server, confirmed, answer, want string }{
		"kind":             {kindNode, "https://127.0.0.1:6443", "", "", agreed},
		"k3d":              {k3dNodes, "https://0.0.0.0:6443", "", "", agreed},
		"minikube":         {minikubeNode, "https://192.168.49.2:8443", "", "", agreed},
		"remote kind":      {kindNode, "https://10.0.0.7:6443", "", "", refused},
		"remote minikube":  {minikubeNode, "https://dev.example.com", "", "", refused},
		"tunnel":           {k3sNode, "https://127.0.0.1:6443", "", "", refused},
		"yes":              {k3sNode, "https://example.com", "", "Y\n", agreed},
		"no":               {k3sNode, "https://example.com", "", "n\n", refused},
		"confirmed":        {k3sNode, "https://example.com", "staging", "", agreed},
		"switched context": {kindNode, "https://127.0.0.1:6443", "production", "y\n", `CONFIRM is "production"`},
	} {
		c := &cluster{context: "staging", server: tc.server, nodes: nodesOf(t, tc.nodes)}
		wantResult(t, name, nil, confirm(t.Context(), c, tc.confirmed, installQuestion(c), strings.NewReader(tc.answer)), tc.want)
	}
}

// The gate is the one that the server serves, which may emulate an earlier version.
func TestGate_SelectedByServedKinds(t *testing.T) {
	const webhooks, policies = "MutatingWebhookConfiguration", "MutatingAdmissionPolicy"
	for _, tc := range []struct{ version, kind, want string }{
		{"v1.31.9", webhooks, `the server's version is "v1.31.9"`},
		{"", webhooks, `the server's version is ""`},
		{"v1.32.0", webhooks, "config/older"},
		{"v1.36.4-gke.100", webhooks, "config/older"},
		{"v1.36.0-rc.1", policies, "config/default"},
		{"v1.100.2+k3s1", policies, "config/default"},
	} {
		g, err := gateFor(tc.version, []resource{{tc.kind}})
		wantResult(t, tc.version, g.kustomization, err, tc.want)
	}
}

// The image is built once for each architecture of the Linux nodes, unless ARCH is set.
func TestArchitectures_FromNodesOrVariable(t *testing.T) {
	for _, tc := range []struct{ arch, nodes, want string }{
		{"", mixedNodes, "[arm64 s390x]"},
		{"arm64,amd64", mixedNodes, "[amd64 arm64]"},
		{"x86_64", mixedNodes, `ARCH is "x86_64"`},
		{"", "", "the cluster has no Linux node"},
	} {
		archs, err := architectures(tc.arch, nodesOf(t, tc.nodes))
		wantResult(t, tc.arch, archs, err, tc.want)
	}
}

// An invalid value is reported under the name of its make variable.
func TestParse_InvalidValues(t *testing.T) {
	for args, want := range map[string]string{
		"-timeout=5 install": `TIMEOUT is "5"`, "-timeout=0s install": `TIMEOUT is "0s"`, "-resume=all uninstall": `RESUME is "all"`,
		"upgrade": "usage:", "-resume=1 uninstall": "uninstall",
	} {
		action, _, err := parse(strings.Fields(args))
		wantResult(t, args, action, err, want)
	}
}
