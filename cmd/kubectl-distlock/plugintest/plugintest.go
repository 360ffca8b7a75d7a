// Package plugintest lets DistLock's tests of the controller run the plugin's diagnosis in process. It is not part of the
// Go API, and can change in any release.
package plugintest

import (
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/doctor"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
)

// Doctor runs the checks of kubectl distlock doctor.
var Doctor = doctor.Run

type (
	// DoctorOptions select what Doctor checks.
	DoctorOptions = doctor.Options
	// Inspector reads what kubectl distlock describe shows.
	Inspector = inspect.Client
	// Explanation says why a Job is not running.
	Explanation = inspect.Explanation
	// LockExplanation is the part of an Explanation that concerns one lock.
	LockExplanation = inspect.LockExplanation
)
