package docs

import (
	"regexp"
	"strings"
	"testing"
)

var (
	shellBlock      = regexp.MustCompile("(?s)```sh\n(.*?)```")
	kubectlDeletion = regexp.MustCompile(`kubectl delete(?:[ \t].*)?(?m:$)`)
)

// A kuberc file can make kubectl delete interactive. In a script, the command would then read the script's next line as its
// answer, or get none, and succeed without deleting anything. A single command is for a person, who can answer.
func TestScripts_DeleteWithoutPrompt(t *testing.T) {
	checked := 0
	for _, page := range pages(t) {
		for _, block := range shellBlock.FindAllStringSubmatch(read(t, page), -1) {
			if isScript := strings.Count(block[1], "\n") > 1; !isScript {
				continue
			}
			for _, command := range kubectlDeletion.FindAllString(block[1], -1) {
				checked++
				if !strings.Contains(command, "--interactive=false") {
					t.Errorf("%s: add --interactive=false to: %s", page, command)
				}
			}
		}
	}
	if checked == 0 {
		t.Error("found no script that deletes anything")
	}
}
