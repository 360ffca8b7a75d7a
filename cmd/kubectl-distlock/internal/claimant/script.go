package claimant

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Two runs of a script on one host have the same user, so only their processes tell their holds apart. The direct parent
// of acquire can be a subshell or a wrapper that exits at once, so acquire records its "lineage": its ancestors within its
// session, nearest first. The "script" of a hold is the nearest of those that is still running. Once all have exited, or
// if they are not visible, as from another host or without /proc, the hold has no script.

// maxLineage limits the size of the annotation.
const maxLineage = 16

// process is a running process of this machine.
type process struct {
	pid, parent, session string
	name                 string // the PID and a hash, which no other process has, even after a reboot
	hasTerminal          bool
}

// findProcess returns nil if the process has exited or is not visible.
func findProcess(pid string) *process {
	const state, parent, session, terminal, startTime = 0, 1, 3, 4, 19 // the fields after the program's name
	if _, err := strconv.ParseUint(pid, 10, 32); err != nil {
		return nil
	}
	stat, _ := os.ReadFile("/proc/" + pid + "/stat") // it is empty after an error
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= startTime || fields[state] == "Z" {
		return nil
	}
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return &process{
		pid: pid, parent: fields[parent], session: fields[session],
		name: pid + "-" + digest(string(boot)+fields[startTime]), hasTerminal: fields[terminal] != "0",
	}
}

// ancestry is a process followed by its ancestors, nearest first. It is empty if they are not visible.
type ancestry []*process

func ownAncestry() (all ancestry) {
	for p := findProcess(strconv.Itoa(os.Getpid())); p != nil; p = findProcess(p.parent) {
		all = append(all, p)
	}
	return all
}

func (a ancestry) hasTerminal() bool { return len(a) > 0 && a[0].hasTerminal }

// lineage returns the names of the processes on whose behalf the first one runs. A session leader is its own script.
func (a ancestry) lineage() (names []string) {
	for i, p := range a {
		if p.session != a[0].session || len(names) == maxLineage {
			break
		}
		if i > 0 || p.pid == p.session {
			names = append(names, p.name)
		}
	}
	return names
}

// isOutside reports whether a lineage has a script that is still running, and has not started the first process.
func (a ancestry) isOutside(lineage []string) bool {
	script := scriptOf(lineage)
	if script == nil || len(a) == 0 {
		return false
	}
	// An orphan has lost its ancestors, but not its session.
	return !slices.ContainsFunc(a, func(p *process) bool { return p.pid == script.pid || p.session == script.pid })
}

// scriptOf returns the nearest process of a lineage that is still running, or nil.
func scriptOf(lineage []string) *process {
	for _, name := range lineage {
		pid, _, _ := strings.Cut(name, "-")
		if p := findProcess(pid); p != nil && p.name == name {
			return p
		}
	}
	return nil
}
