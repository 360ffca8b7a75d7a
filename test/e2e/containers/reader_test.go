package containers

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Parts of scripts for the Deployment in a page's shop.yaml.
const (
	applyOneReplica = `sed "s|DISTLOCK_IMAGE|$image|; s|replicas: 3|replicas: 1|" shop.yaml | kubectl apply -f -`
	awaitRollout    = "\nkubectl rollout status deployment/shop"
)

// reader is a user of a task page. It has the page's files in a directory, and a namespace with restricted Pod Security.
type reader struct {
	*nodeFixture
	page, files string
	profile     string // runs before each script
}

func newReader(t *testing.T, page string) *reader {
	t.Helper()
	r := &reader{nodeFixture: newNodeFixture(t), files: t.TempDir()}
	r.page = r.readPage(page)
	for name, content := range filesOf(r.page) {
		fixture.Must(t, os.WriteFile(filepath.Join(r.files, name), []byte(content), 0o600))
	}
	r.must(`kubectl config view --flatten >kubeconfig
		kubectl --kubeconfig=kubeconfig config set-context --current --namespace=` + r.ns + `
		kubectl label namespace ` + r.ns + " pod-security.kubernetes.io/enforce=restricted")
	bin, err := filepath.Abs(filepath.Join(root, "bin"))
	fixture.Must(t, err)
	image := r.must(regexp.MustCompile(`image=\$\(.*`).FindString(r.page) + "\necho $image")
	r.profile = "KUBECONFIG=$PWD/kubeconfig PATH=$PATH:'" + bin + "' image=" + image + "\n"
	return r
}

func (s *nodeFixture) readPage(name string) string {
	s.Helper()
	return env.ExpandedPage(s.T, "docs/"+name)
}

// filesOf returns the YAML blocks of a page that begin with a file name, by that name.
func filesOf(page string) map[string]string {
	files := map[string]string{}
	for _, block := range regexp.MustCompile("(?s)```yaml\n# (\\S+)\n(.*?)```").FindAllStringSubmatch(page, -1) {
		files[block[1]] = block[2]
	}
	return files
}

// try returns the standard output of a script. An error includes its standard error.
func (r *reader) try(ctx context.Context, script string) (string, error) {
	script = strings.ReplaceAll(script, "rollout status", "rollout status --timeout="+waitTimeout.String())
	if _, err := runAsAdmin(ctx, r.files, r.profile+"exec >stdout\n"+script); err != nil {
		return "", err
	}
	out, err := os.ReadFile(filepath.Join(r.files, "stdout"))
	return strings.TrimSpace(string(out)), err
}

func (r *reader) must(script string) string {
	r.Helper()
	out, err := r.try(r.Context(), script)
	fixture.Must(r, err)
	return out
}

// awaitOutput repeats a script once a second until it prints a text.
func (r *reader) awaitOutput(script, want string) {
	r.Helper()
	var got string
	var failure error
	err := wait.PollUntilContextTimeout(r.Context(), time.Second, waitTimeout, true, func(ctx context.Context) (bool, error) {
		got, failure = r.try(ctx, script)
		return failure == nil && got == want, nil
	})
	if err != nil {
		r.Fatalf("%s prints %q, want %q: %v", script, got, want, failure)
	}
}

// followPage runs the commands in the page's console blocks, and compares their output. It repeats those that only
// show something.
func (r *reader) followPage() {
	r.Helper()
	onlyShows := regexp.MustCompile(`^kubectl (logs|distlock timeline) `)
	for _, block := range regexp.MustCompile("(?s)```console(\n.*?)```").FindAllStringSubmatch(r.page, -1) {
		for _, step := range strings.Split(block[1], "\n$ ")[1:] {
			command, want, _ := strings.Cut(strings.TrimSpace(step), "\n")
			if onlyShows.MatchString(command) {
				r.awaitOutput(command, want)
			} else if got := r.must(command); got != want {
				r.Fatalf("%s prints\n%s\nbut the page shows\n%s", command, got, want)
			}
		}
	}
}
