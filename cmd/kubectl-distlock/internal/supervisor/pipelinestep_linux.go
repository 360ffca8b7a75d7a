package supervisor

// This file makes a step of GitHub Actions fail, and recognizes the steps that follow its failure.
//
// A step that handles SIGTERM can exit with code 0. But the runner reads some files after each step, and fails the step if
// it cannot parse one. So a stopped step gets an invalid line in those files.
//
// That need not fail the job yet, because the step can be running in the background, or can have just ended. The runner then
// starts an "ordinary" step, which has to be killed, whereas a step with `if: failure()` has to survive. To tell them apart,
// the stopped step also exports a variable. The runner applies a step's variables when it applies the step's result, so only
// the steps after the failure have that variable.
//
// act, another runner, reports the invalid line but still starts the ordinary steps. There, only a step that is certain to die
// by a signal exports the variable.

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
)

const (
	// invalidLine has neither = nor <<. The runner quotes it in the step's log.
	invalidLine = "DistLock has stopped this step, because the job cannot keep its lock"
	// stoppedVariable is the variable that a stopped step exports.
	stoppedVariable = "DISTLOCK_STOPPED"
)

// failStep makes the runner count a step as failed whatever its exit code, and reports whether it has.
func failStep(step processInfo) bool {
	variables := environmentOf(step)
	err := appendLine(variables, "GITHUB_OUTPUT", invalidLine)
	_ = appendLine(variables, "GITHUB_STATE", invalidLine) // in case the step overwrites its outputs as it ends
	return err == nil && variables["ACT"] == ""
}

// exportFailure lets the steps after a step's failure survive. Call it only when that failure is certain. The step can be
// ending, but the runner reads GITHUB_ENV first, so it cannot see the variable and miss the line of an earlier failStep.
func exportFailure(step processInfo) {
	_ = prependLine(environmentOf(step), "GITHUB_ENV", stoppedVariable+"=true") // after an error, the next step is killed
}

// isOrdinaryStep reports whether a child of the runner is a step that follows no stopped step's failure. The runner's own
// helpers, such as that of hashFiles, are no steps.
func isOrdinaryStep(p processInfo) bool {
	variables := environmentOf(p)
	return variables["GITHUB_OUTPUT"] != "" && variables[stoppedVariable] == ""
}

// fileOf returns the path of the runner's file that one of a step's variables names.
func fileOf(variables map[string]string, name string) string {
	path := variables[name]
	if filepath.Dir(path) == "/github/file_commands" { // a container action sees the runner's directory there
		return filepath.Join(filepath.Dir(os.Getenv(name)), filepath.Base(path))
	}
	return path
}

// prependLine inserts a first line into one of a step's files, where it cannot become part of a value that the step has yet to
// close. The step can be appending meanwhile. So the file first grows by one atomic append, and only the bytes before that
// room are moved. It creates no file.
func prependLine(variables map[string]string, name, line string) error {
	path := fileOf(variables, name)
	line += "\n"
	end, err := appendText(path, strings.Repeat("\n", len(line)))
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	moved := make([]byte, end-int64(len(line)))
	if _, err := file.ReadAt(moved, 0); err != nil {
		return err
	}
	_, err = file.WriteAt(append([]byte(line), moved...), 0)
	return err
}

// appendLine appends to one of a step's files. It creates no file.
func appendLine(variables map[string]string, name, line string) error {
	path := fileOf(variables, name)
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if len(content) > 0 && !bytes.HasSuffix(content, []byte("\n")) { // not always, because act rejects an empty line
		line = "\n" + line
	}
	_, err = appendText(path, line+"\n")
	return err
}

// appendText appends to an existing file with one write, and returns the offset at which the text ends.
func appendText(path, text string) (end int64, err error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = file.Close() }()
	if _, err := file.WriteString(text); err != nil {
		return 0, err
	}
	return file.Seek(0, io.SeekCurrent)
}

// environmentOf returns the variables with which a process has started, or none if they cannot be read.
func environmentOf(p processInfo) map[string]string {
	text, _ := os.ReadFile("/proc/" + p.pid + "/environ")
	variables := map[string]string{}
	for entry := range strings.SplitSeq(string(text), "\x00") {
		name, value, _ := strings.Cut(entry, "=")
		if name != "" {
			variables[name] = value
		}
	}
	return variables
}
