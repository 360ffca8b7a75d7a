package release

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The digest of the published chart is signed, and the release fails if there is none. A repeated attempt never pushes
// over a published chart. Both programs are stand-ins, because signing needs the workflow's identity.
func TestRelease_ChartIsSigned(t *testing.T) {
	digest := "sha256:" + strings.Repeat("ab", 32)
	var (
		printDigest = "echo 'Digest: " + digest + "' >&2"
		absent      = "echo 'Error: example.com/charts/distlock:1.2.3: not found' >&2; exit 1"
		signed      = "cosign sign --yes example.com/charts/distlock@" + digest + "\ncode 0\n"
	)
	// published imitates helm pull, whose sixth argument is the destination.
	published := func(content string) string { return "echo " + content + ` >"$6/distlock-1.2.3.tgz"; ` + printDigest }
	for name, tc := range map[string]struct {
		// pull and push are what Helm does. A push is unexpected if push is empty.
		pull, push string
		want       string
	}{
		"pushed":         {pull: absent, push: printDigest, want: signed},
		"new repository": {pull: "echo 'Error: response status code 403: denied' >&2; exit 1", push: printDigest, want: signed},
		"denied":         {pull: absent, push: "echo denied >&2; exit 1", want: "denied\ncode 1\n"},
		"no digest": {
			pull: absent, push: "echo Pushed",
			want: "the chart is not signed: run cosign sign example.com/charts/distlock@DIGEST\ncode 1\n",
		},
		"repeated":              {pull: published("built"), want: signed},
		"other chart published": {pull: published("other"), want: "release another version\ncode 1\n"},
		"registry unavailable":  {pull: "echo 'Error: response status code 503' >&2; exit 1", want: "nothing was pushed: try again\ncode 1\n"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			write(t, dir, "distlock-1.2.3.tgz", "built\n")
			helm := "#!/bin/sh\ncase $1 in\nshow) echo 'version: 1.2.3' ;;\npull) " + tc.pull + " ;;\npush) touch " + dir + "/pushed\n" + tc.push + "\n;;\nesac"
			fixture.Must(t, os.WriteFile(filepath.Join(dir, "helm"), []byte(helm), 0o700))
			fixture.Must(t, os.WriteFile(filepath.Join(dir, "cosign"), []byte("#!/bin/sh\necho cosign \"$@\""), 0o700))
			variables := []string{"HELM=" + filepath.Join(dir, "helm"), "PATH=" + dir + ":" + os.Getenv("PATH")}
			got := run(t, env.Root(t), variables, `set +e; hack/publish-chart.sh `+dir+`/distlock-1.2.3.tgz example.com/charts 2>&1; echo "code $?"`)
			if !strings.HasSuffix(got, tc.want) {
				t.Errorf("got %q, want the ending %q", got, tc.want)
			}
			if _, err := os.Stat(filepath.Join(dir, "pushed")); err == nil && tc.push == "" {
				t.Error("the chart was pushed")
			}
		})
	}
}
