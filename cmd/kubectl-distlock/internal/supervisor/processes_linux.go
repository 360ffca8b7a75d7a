package supervisor

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// seesProcesses is false if /proc is missing, or belongs to another PID namespace.
func seesProcesses() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
}

type processInfo struct {
	pid, parent, state string
	group, session     int    // 0 if it has exited
	started            string // see processID
	handled            uint64 // a bit for each signal below 32 that it catches or ignores
}

func (p processInfo) id() processID {
	pid, _ := strconv.Atoi(p.pid)
	return processID{pid: pid, started: p.started}
}

func (p processInfo) is(other processInfo) bool { return p.id() == other.id() }

// reread returns the present state of a process, or p if the process no longer exists.
func (p processInfo) reread() processInfo {
	now := readProcess(p.pid)
	if !now.is(p) || now.group <= 0 { // the group is -1 while the process is being reaped
		return p
	}
	return now
}

func (id processID) exists() bool { return readProcess(strconv.Itoa(id.pid)).id() == id }

func (p processInfo) signal(sig syscall.Signal) { _ = syscall.Kill(p.id().pid, sig) }

func (p processInfo) leadsSession() bool { return p.session == p.id().pid }

func (p processInfo) isStopped() bool { return p.state == "T" || p.state == "t" }

func (p processInfo) canExecute() bool { return p.group != 0 && p.mayRun() && !p.isStopped() }

// handlesSignal reports whether a process is known to catch or ignore a signal below 32.
func handlesSignal(pid int, sig syscall.Signal) bool {
	return seesProcesses() && readProcess(strconv.Itoa(pid)).handled&(1<<(sig-1)) != 0
}

// mayRun is false for a zombie.
func (p processInfo) mayRun() bool { return p.state != "Z" && p.state != "X" }

// maxScans bounds the work on a machine with many short-lived processes.
const maxScans = 20

// processes returns all running processes, and some that have exited. A process can fork and exit during
// a scan, so it rescans until no new process has exited.
func processes() (all []processInfo) {
	read := map[string]bool{}
	for again, scans := true, 0; again && scans < maxScans; scans++ {
		again = false
		entries, _ := os.ReadDir("/proc")
		for _, e := range entries {
			if read[e.Name()] || e.Name()[0] > '9' { // not a process
				continue
			}
			read[e.Name()] = true
			p := readProcess(e.Name())
			if p.group != 0 {
				all = append(all, p)
			}
			again = again || p.group == 0 || !p.mayRun()
		}
	}
	return all
}

// The fields of /proc/PID/stat, counted from the one after the name. See proc_pid_stat(5).
const (
	stateField   = 0
	parentField  = 1
	groupField   = 2
	sessionField = 3
	startField   = 19
	ignoredField = 30
	caughtField  = 31
)

func readProcess(pid string) processInfo {
	stat, _ := os.ReadFile("/proc/" + pid + "/stat")
	words := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:])) // the preceding name can contain any character
	if len(words) <= caughtField {
		return processInfo{pid: pid}
	}
	group, _ := strconv.Atoi(words[groupField])
	session, _ := strconv.Atoi(words[sessionField])
	ignored, _ := strconv.ParseUint(words[ignoredField], 10, 64)
	caught, _ := strconv.ParseUint(words[caughtField], 10, 64)
	return processInfo{
		pid: pid, parent: words[parentField], state: words[stateField], group: group, session: session,
		started: words[startField], handled: ignored | caught,
	}
}
