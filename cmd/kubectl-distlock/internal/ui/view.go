package ui

import (
	"context"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// PageSize is the maximum number of locks, and of requests, in a View. It also limits the queue and the timeline in Details.
const PageSize = 100

// Source reads and changes the cluster with the user's permissions.
type Source interface {
	// Changed returns a channel that is closed when the View may have changed.
	Changed() <-chan struct{}
	// View returns the locks and requests that match a query.
	View(q Query) View
	// Details describes one lock. If owner is that of a Request, it also explains that request. The error is an OutageError if it
	// says nothing about the lock.
	Details(ctx context.Context, namespace, lock, owner string) (*Details, error)
	// Revoke revokes a hold. It returns a message about what happens next, or that the outcome is unknown. After an error,
	// nothing was revoked. That is a ForecastChangedError if the user must be asked again.
	Revoke(ctx context.Context, h HoldRef) (Advice, error)
}

// OutageError wraps the error of a request that the API server has not answered.
type OutageError struct{ Err error }

// Error returns the text of Err.
func (e OutageError) Error() string { return e.Err.Error() }

// ForecastChangedError means that a revocation would no longer do what the user has confirmed.
type ForecastChangedError struct {
	// Revoking is the current forecast, as in Holder.
	Revoking Forecast
}

// Error says that the forecast has changed.
func (ForecastChangedError) Error() string { return "the effect of the revocation has changed" }

// Query selects the content of a View.
type Query struct {
	// Search is a part of what the page shows about a lock, a holder, a waiter, another Job or a CronJob.
	Search string
	// Show is "all", "held", or "waited" for locks with waiters.
	Show string
	// From is the number of locks to skip.
	From int
}

// View is the overview of the locks.
type View struct {
	// Freshness is that of the oldest data in the view.
	Freshness Freshness `json:"-"`

	Server       string    `json:"server"`       // the URL of the API server
	Namespace    string    `json:"namespace"`    // empty for all namespaces
	Reading      bool      `json:"reading"`      // the locks have not been listed yet
	Missing      []string  `json:"missing"`      // permission errors
	Problems     []Problem `json:"problems"`     // the first few
	MoreProblems int       `json:"moreProblems"` // the number of the others
	Doctor       string    `json:"doctor"`       // the command that shows all of them
	Create       string    `json:"create"`       // the command that creates a lock
	Zone         string    `json:"zone"`         // the time zone of all times in text, such as CET
	All          int       `json:"all"`          // the number of matching locks
	Held         int       `json:"held"`         // the number of those that are held
	Waited       int       `json:"waited"`       // the number of those that have waiters
	From         int       `json:"from"`         // the offset of the first entry of Locks
	Locks        []Lock    `json:"locks"`
	NamesLock    bool      `json:"namesLock"` // the search is the name of a lock, which then precedes all other results
	Requests     []Request `json:"requests"`  // the matching requests; empty without a search
	Found        int       `json:"found"`     // their total number, which can exceed len(Requests)
}

// Advice is a text, and the command that ends it.
type Advice struct {
	Text string `json:"text"`
	// Command acts on the page's cluster, and has no text that users have chosen, other than names. It can be empty.
	Command string `json:"command"`
}

// Problem is a problem with a lock.
type Problem struct {
	Namespace string `json:"namespace"`
	Lock      string `json:"lock"`
	Exists    bool   `json:"exists"` // whether the lock has a page
	Advice
}

// Finding is a problem or a warning in Details. Its Remedy lacks the Command.
type Finding struct {
	diagnosis.Problem
	Command string `json:"command"`
}

// Lock is a row in the list of locks.
type Lock struct {
	Namespace string     `json:"namespace"`
	Name      string     `json:"name"`
	Key       string     `json:"key"`    // the quoted key that Name encodes, if any
	Holder    string     `json:"holder"` // or the busy keys of a parent; empty if there is neither
	Since     *time.Time `json:"since"`  // when the first hold was granted
	Ends      string     `json:"ends"`   // such as "in 2h", for the last hold or pause, or the cooldown; empty if one has no end
	Token     string     `json:"token"`  // JavaScript would round a number
	Waiting   int        `json:"waiting"`
	HeldBack  string     `json:"heldBack"` // names the first held-back Jobs

	State        diagnosis.State `json:"state"`
	HasProblem   bool            `json:"hasProblem"`
	Permits      string          `json:"permits"`      // such as 2/4; empty without a capacity
	Exclusive    bool            `json:"exclusive"`    // the lock has a capacity, but its holder is Exclusive
	WaitingSince *time.Time      `json:"waitingSince"` // when the longest wait began
	Attribution  Attribution     `json:"attribution"`  // of the first hold
}

// Attribution says who is behind a hold or a request.
type Attribution struct {
	v1alpha1.Attribution
	// Clickable reports whether Link is an http or https URL.
	Clickable bool `json:"clickable"`
}

// Request is a waiter, a holder, a finished Job or a CronJob.
type Request struct {
	Name      string    `json:"name"` // such as Job/nightly
	Owner     string    `json:"owner"`
	Namespace string    `json:"namespace"` // the lock's namespace
	Lock      string    `json:"lock"`
	State     string    `json:"state"`
	Since     time.Time `json:"since"`
	Ended     bool      `json:"ended"` // whether it is a finished Job
	RunOf     string    `json:"runOf"` // such as CronJob/nightly; empty unless it is a run

	Attribution Attribution `json:"attribution"`
}

// Details describes one lock.
type Details struct {
	Namespace     string            `json:"namespace"`
	Name          string            `json:"name"`
	Workload      *Workload         `json:"workload"` // the selected Job or CronJob, if any
	Absent        string            `json:"absent"`   // why only Workload, Answer, Problems and Missing are set; empty if the lock was read
	State         string            `json:"state"`
	Blocked       string            `json:"blocked"` // why a key is not granted although it may be free
	IsParent      bool              `json:"isParent"`
	BusyKeys      []Lock            `json:"busyKeys"` // the first ones
	AllBusyKeys   int               `json:"allBusyKeys"`
	Answer        string            `json:"answer"` // why the selected owner is waiting, in a line for each of its locks
	Holders       []Holder          `json:"holders"`
	NoRevoke      string            `json:"noRevoke"`      // why the user can't revoke a hold; empty if the user can
	Queue         []Waiter          `json:"queue"`         // the first waiters, and the selected owner
	QueueTitle    string            `json:"queueTitle"`    // such as "2 waiting"
	MoreWaiting   int               `json:"moreWaiting"`   // the number of waiters that Queue leaves out
	Picture       string            `json:"picture"`       // the timeline as an SVG
	NarrowPicture string            `json:"narrowPicture"` // the same for a phone
	Turns         []string          `json:"turns"`         // the timeline as sentences
	Omitted       *Advice           `json:"omitted"`       // how to see the entries that the timeline leaves out, if any
	NotRecorded   []string          `json:"notRecorded"`   // why the timeline may be incomplete
	Events        []Event           `json:"events"`
	Settings      []inspect.Setting `json:"settings"`
	CronJobs      []inspect.Setting `json:"cronJobs"` // with their schedules
	Problems      []Finding         `json:"problems"`
	Doctor        string            `json:"doctor"` // the command that checks the lock's namespace
	Stale         bool              `json:"stale"`  // whether it lacks parts, because of an outage
	Paused        bool              `json:"paused"`
	Missing       []string          `json:"missing"` // what could not be read, and why
}

// Workload has what describe says about a Job or CronJob.
type Workload struct {
	Fields  []inspect.Setting `json:"fields"`
	Advice  []Advice          `json:"advice"`
	Runs    []Request         `json:"runs"` // the latest ones of a CronJob, newest first
	AllRuns int               `json:"allRuns"`
}

// Holder is a current hold.
type Holder struct {
	Name      string    `json:"name"`
	Summary   string    `json:"summary"` // such as "anna, until 17:00, load test", or the name
	Person    string    `json:"person"`  // or the name
	Owner     string    `json:"owner"`
	Mode      string    `json:"mode"`
	Token     string    `json:"token"`
	Since     time.Time `json:"since"`
	Revoked   bool      `json:"revoked"`
	ClaimGone bool      `json:"claimGone"` // its claim or Job is gone, and only the controller has yet to act
	IsJob     bool      `json:"isJob"`
	Outlook   string    `json:"outlook"`  // what has to happen before the hold ends
	Revoking  Forecast  `json:"revoking"` // what happens if the hold is revoked
	Resume    *Advice   `json:"resume"`   // nil unless it is a pause, which a revocation does not end

	Attribution Attribution `json:"attribution"`
}

// Forecast says what a revocation does. Its Command is an alternative.
type Forecast struct {
	Advice
	Locks   string `json:"locks"`   // those that the holder loses, such as "ledger, tape"
	Failing string `json:"failing"` // what happens if the Job is also failed; empty unless the holder is a Job
	Caution string `json:"caution"` // why the revocation has no effect yet, or empty
}

// HoldRef names one hold, and no later one of the same owner.
type HoldRef struct {
	Namespace string `json:"namespace"`
	Lock      string `json:"lock"`
	Owner     string `json:"owner"`
	Token     string `json:"token"`
	// Fail makes a revoked Job fail instead of queueing again.
	Fail bool `json:"fail"`
	// Forecast is the text of the Holder.Revoking that the user has confirmed.
	Forecast string `json:"forecast"`
}

// Waiter is a queued request.
type Waiter struct {
	Place  string     `json:"place"` // the queue position; if it is empty, Note gives the reason
	Name   string     `json:"name"`  // as Holder.Summary
	Owner  string     `json:"owner"`
	Mode   string     `json:"mode"`
	Since  *time.Time `json:"since"` // nil if unknown
	Note   string     `json:"note"`
	Resume *Advice    `json:"resume"` // as in Holder

	Attribution Attribution `json:"attribution"`
}

// Event is a Kubernetes event about a lock or one of its Jobs.
type Event struct {
	Time    time.Time `json:"time"`
	Reason  string    `json:"reason"`
	About   string    `json:"about"`
	Message string    `json:"message"`
	Warning bool      `json:"warning"`
	Asked   bool      `json:"asked"` // whether it is about the selected owner
}
