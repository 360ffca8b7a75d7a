package release

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The digest that Helm has pushed is signed, and the release fails if there is none. Both programs are stand-ins, because
// signing needs the workflow's identity.
func TestRelease_ChartIsSigned(t *testing.T) {
	digest := "sha256:" + strings.Repeat("ab", 32)
	for name, tc := range map[string]struct{ helm, want string }{
		"pushed": {
			helm: `printf 'Pushed: example.com/charts/distlock:1.2.3\nDigest: ` + digest + `\n' >&2`,
			want: "cosign sign --yes example.com/charts/distlock@" + digest + "\ncode 0\n",
		},
		"denied":    {helm: "echo denied >&2; exit 1", want: "denied\ncode 1\n"},
		"no digest": {helm: "echo Pushed", want: "the chart is not signed: run cosign sign example.com/charts/distlock@DIGEST\ncode 1\n"},
	} {
		dir := t.TempDir()
		fixture.Must(t, os.WriteFile(filepath.Join(dir, "helm"), []byte("#!/bin/sh\n"+tc.helm), 0o700))
		fixture.Must(t, os.WriteFile(filepath.Join(dir, "cosign"), []byte("#!/bin/sh\necho cosign \"$@\""), 0o700))
		variables := []string{"HELM=" + filepath.Join(dir, "helm"), "PATH=" + dir + ":" + os.Getenv("PATH")}
		got := run(t, env.Root(t), variables, `set +e; hack/publish-chart.sh distlock-1.2.3.tgz example.com/charts 2>&1; echo "code $?"`)
		if !strings.HasSuffix(got, tc.want) {
			t.Errorf("%s: got %q, want the ending %q", name, got, tc.want)
		}
	}
}
