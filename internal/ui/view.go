package ui

import (
	"context"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/inspect"
)

// PageSize is how many locks a View has at most, and how many requests.
const PageSize = 100

// Source knows the cluster, and acts there as the user.
type Source interface {
	// Changed returns a channel that is closed when the next View may be another one.
	Changed() <-chan struct{}
	// View returns what fits a query.
	View(q Query) View
	// Details returns all about one lock. If owner is one that waits for the lock, holds it or had
	// it, they say why it has to wait, or had to.
	Details(ctx context.Context, namespace, lock, owner string) (*Details, error)
	// Revoke asks a holder to stop. It returns in words what happens next, or that nobody knows
	// whether the hold was revoked. After an error, nothing was.
	Revoke(ctx context.Context, h HoldRef) (string, error)
}

// Query says what a View has to show.
type Query struct {
	// Search is part of the name of a lock, or of somebody who wants it or has it.
	Search string
	// Show is "all", "held" or "waited": for those for which somebody waits.
	Show string
	// From is how many locks to leave out in front.
	From int
}

// View is what the page shows beside the details of one lock.
type View struct {
	Server    string    `json:"server"`    // the URL of the API server
	Namespace string    `json:"namespace"` // empty: all
	Reading   bool      `json:"reading"`   // the locks are not known yet
	Old       *Old      `json:"old"`       // nil: all is as it is now
	Missing   []string  `json:"missing"`   // what the user may not read, and why; or that no controller runs
	All       int       `json:"all"`       // how many locks fit the search
	Held      int       `json:"held"`      // how many of these are held
	Waited    int       `json:"waited"`    // for how many of these somebody waits
	From      int       `json:"from"`      // how many of those that the query asks for come before Locks
	Locks     []Lock    `json:"locks"`
	Requests  []Request `json:"requests"` // who fits the search; none without one
	Found     int       `json:"found"`    // how many do; Requests may have the first alone
}

// Old says since when data is old, and why.
type Old struct {
	Since time.Time `json:"since"`
	Why   string    `json:"why"`
}

// Lock is a row in the list of locks.
type Lock struct {
	Namespace string     `json:"namespace"`
	Name      string     `json:"name"`
	Key       string     `json:"key"`    // the quoted key that Name encodes, if any
	Holder    string     `json:"holder"` // empty: nobody
	Since     *time.Time `json:"since"`  // when the first hold was granted
	Token     string     `json:"token"`  // JavaScript would round a number
	Waiting   int32      `json:"waiting"`

	State        diagnosis.State `json:"state"`
	HasProblem   bool            `json:"hasProblem"`
	Permits      string          `json:"permits"`      // such as 2/4; empty without a capacity
	WaitingSince *time.Time      `json:"waitingSince"` // when the longest wait began
	Attribution  Attribution     `json:"attribution"`  // of the first hold
}

// Attribution says who is behind a hold or a request.
type Attribution struct {
	v1alpha1.Attribution
	// Clickable reports whether Link is an http or https URL.
	Clickable bool `json:"clickable"`
}

// Request is somebody who waits for a lock, holds it, or had it.
type Request struct {
	Name      string    `json:"name"` // such as Job/nightly
	Owner     string    `json:"owner"`
	Namespace string    `json:"namespace"` // that of the lock
	Lock      string    `json:"lock"`
	State     string    `json:"state"`
	Since     time.Time `json:"since"`
	Ended     bool      `json:"ended"` // it is a Job that needs the lock no more
}

// Details are all about one lock.
type Details struct {
	Namespace   string              `json:"namespace"`
	Name        string              `json:"name"`
	State       string              `json:"state"`
	Answer      string              `json:"answer"` // why the owner that was asked for has to wait; empty without one
	Holders     []Holder            `json:"holders"`
	NoRevoke    string              `json:"noRevoke"`    // why the user may not revoke a hold; empty: he may
	Queue       []Waiter            `json:"queue"`       // the first ones, and the owner that was asked for
	Waiting     int                 `json:"waiting"`     // how many wait
	Picture     string              `json:"picture"`     // an SVG of who waited for the lock and who held it
	Turns       []string            `json:"turns"`       // the same in words
	NotRecorded []string            `json:"notRecorded"` // why turns may be missing there
	Events      []Event             `json:"events"`
	Settings    []inspect.Setting   `json:"settings"`
	CronJobs    []inspect.Setting   `json:"cronJobs"` // with their schedules
	Problems    []diagnosis.Problem `json:"problems"`
	Paused      bool                `json:"paused"`
	Missing     []string            `json:"missing"` // what could not be read, and why
}

// Holder is somebody who holds a lock.
type Holder struct {
	Name     string    `json:"name"`
	Owner    string    `json:"owner"`
	Mode     string    `json:"mode"`
	Token    string    `json:"token"`
	Since    time.Time `json:"since"`
	Expires  string    `json:"expires"`
	Revoked  bool      `json:"revoked"`
	IsJob    bool      `json:"isJob"`
	WaitsFor string    `json:"waitsFor"` // what has to happen before the hold ends
	Revoking string    `json:"revoking"` // what happens if the hold is revoked

	Attribution Attribution `json:"attribution"`
}

// HoldRef names one hold, and no later one of the same owner.
type HoldRef struct {
	Namespace string `json:"namespace"`
	Lock      string `json:"lock"`
	Owner     string `json:"owner"`
	Token     string `json:"token"`
	// Fail makes a revoked Job fail instead of queueing again.
	Fail bool `json:"fail"`
}

// Waiter is somebody who waits for a lock.
type Waiter struct {
	Place string     `json:"place"` // empty: it has none, and Note says why
	Name  string     `json:"name"`
	Owner string     `json:"owner"`
	Mode  string     `json:"mode"`
	Since *time.Time `json:"since"` // nil: not known
	Note  string     `json:"note"`

	Attribution Attribution `json:"attribution"`
}

// Event is something that happened to a lock, or to a Job because of it.
type Event struct {
	Time    time.Time `json:"time"`
	Reason  string    `json:"reason"`
	About   string    `json:"about"`
	Message string    `json:"message"`
	Warning bool      `json:"warning"`
	Asked   bool      `json:"asked"` // it is about the owner that was asked for
}
