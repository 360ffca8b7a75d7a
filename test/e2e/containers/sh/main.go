// Command sh stands in for the shell of the manual's application, because the test nodes cannot pull one. It supports
// only sh -ec with one command per line, continuation lines, and arguments in double quotes.
package main

import (
	"context"
	"log"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

var word = regexp.MustCompile(`"[^"]*"|\S+`)

func main() {
	if len(os.Args) != 3 || os.Args[1] != "-ec" {
		log.Fatal("usage: sh -ec SCRIPT")
	}
	script := strings.ReplaceAll(os.Args[2], "\\\n", "")
	for line := range strings.Lines(strings.TrimSpace(script)) {
		if err := run(line); err != nil {
			log.Fatal(err)
		}
	}
}

func run(line string) error {
	var words []string
	for _, w := range word.FindAllString(line, -1) {
		words = append(words, strings.Trim(w, `"`))
	}
	cmd := exec.CommandContext(context.Background(), words[0], words[1:]...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}
