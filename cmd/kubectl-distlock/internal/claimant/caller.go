package claimant

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The annotations with which acquire records its Caller, in addition to the attribution. A stored claim can lack any of them.
const (
	originAnnotation   = "distlock.dev/origin"
	jobAnnotation      = "distlock.dev/pipeline-job"
	terminalAnnotation = "distlock.dev/on-terminal"
)

// The kinds of origin.
const (
	runPrefix  = "run-"  // followed by a hash that identifies a pipeline run
	homePrefix = "home-" // followed by a hash that identifies a home directory
)

// callerTimeout limits the request for the caller's username where that selects a hold.
const callerTimeout = 10 * time.Second

// Caller is the person or pipeline run behind a command. It prevents mistakes, and is no access control: only the
// authenticated user is verified.
type Caller struct {
	v1alpha1.Attribution
	origin string // empty if unknown
	job    string // within a pipeline run; only for display, because the legs of a matrix have one name
}

// FindCaller returns the caller of this command.
func FindCaller(ctx context.Context, c *cli.Cluster) Caller {
	return (&AttributionFlags{}).Caller(ctx, c)
}

// Caller returns the caller of this command, with the reason and link from the flags.
func (f *AttributionFlags) Caller(ctx context.Context, c *cli.Cluster) Caller {
	me := Caller{Attribution: f.attributionWithin(ctx, c, callerTimeout)}
	if run := attribution.PipelineRun(os.Getenv); run != (v1alpha1.Attribution{}) {
		me.origin = runPrefix + digest(run.Link)
		me.job = fmt.Sprintf("%.128s", attribution.StorableText(attribution.PipelineJob(os.Getenv)))
		return me
	}
	if id := homeID(); id != "" {
		me.origin = homePrefix + digest(id)
	}
	return me
}

// InPipeline reports whether this command is part of a pipeline run.
func InPipeline() bool { return attribution.PipelineRun(os.Getenv) != (v1alpha1.Attribution{}) }

func digest(text string) string { return fmt.Sprintf("%.12x", sha256.Sum256([]byte(text))) }

// homeID returns a random value that is kept in the user's configuration directory, or "" if that is not writable.
func homeID() string {
	dir, err := os.UserConfigDir()
	if err != nil {
		return ""
	}
	path := filepath.Join(dir, "distlock", "id")
	if _, err := os.Stat(path); err != nil {
		_ = os.MkdirAll(filepath.Dir(path), 0o700) // the read reports a failure
		draft := path + "." + rand.Text()
		_ = os.WriteFile(draft, []byte(rand.Text()), 0o600)
		_ = os.Link(draft, path) // of concurrent commands, the first one wins
		_ = os.Remove(draft)
	}
	id, _ := os.ReadFile(path)
	return string(id)
}

// Annotate records the caller in a new claim.
func (me Caller) Annotate(claim *v1alpha1.LockClaim) {
	lockclaim.Annotate(claim, me.Attribution)
	for key, value := range map[string]string{originAnnotation: me.origin, jobAnnotation: me.job} {
		if value != "" {
			metav1.SetMetaDataAnnotation(&claim.ObjectMeta, key, value)
		}
	}
}

// MarkOnTerminal records in a new claim that acquire will not print it, because its output is a terminal.
func MarkOnTerminal(claim *v1alpha1.LockClaim) {
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, terminalAnnotation, "true")
}

func callerOf(claim *v1alpha1.LockClaim) Caller {
	return Caller{
		Attribution: lockclaim.AttributionOf(claim),
		origin:      claim.Annotations[originAnnotation],
		job:         claim.Annotations[jobAnnotation],
	}
}

// Owns reports whether acquire created a claim for this caller. Every subcommand decides that here.
func (me Caller) Owns(claim *v1alpha1.LockClaim) bool {
	return !lockclaim.IsPause(claim) && claim.Annotations[AttemptAnnotation] != "" && me.is(callerOf(claim))
}

// is reports whether two callers are the same. Credentials are often shared, and host names change, so neither decides alone.
func (me Caller) is(other Caller) bool {
	inPipeline := strings.HasPrefix(me.origin, runPrefix)
	sameName := me.DeclaredUser == other.DeclaredUser
	sameOrigin := me.origin != "" && me.origin == other.origin
	switch {
	case me.User != other.User:
		return false
	case inPipeline && other.origin == "":
		return sameName && (me.Link == "" || me.Link == other.Link)
	case inPipeline || strings.HasPrefix(other.origin, runPrefix):
		return sameName && sameOrigin
	case sameName:
		return true
	}
	// The host differs. Each of these facts can hold for two people, such as two who log in as root, so two must agree.
	sameLogin := login(me.DeclaredUser) == login(other.DeclaredUser)
	account, _, _ := strings.Cut(me.User, "@")
	ownCredentials := account != "" && account == login(other.DeclaredUser) && !attribution.IsShared(me.User)
	if sameOrigin {
		return sameLogin || ownCredentials
	}
	return sameLogin && ownCredentials
}

// login returns the user of USER@HOST, or "" for only a host.
func login(userAndHost string) string {
	return userAndHost[:max(strings.LastIndexByte(userAndHost, '@'), 0)]
}

// MayShare reports whether run --reentrant may work under one of the caller's claims. A script was given its claim, and
// must pass it on, because another of the user's scripts can hold the lock too. A person at a terminal was given none.
func MayShare(claim *v1alpha1.LockClaim) bool {
	return IsInEnv(claim) || claim.Annotations[terminalAnnotation] != ""
}

// claimEnv returns $DISTLOCK_CLAIM as a Handle or as KIND/NAME. The variable never names a lock.
func claimEnv() string {
	given := os.Getenv(enclosing.ClaimEnv)
	if given != "" && !strings.Contains(given, "/") {
		return "lockclaim/" + given
	}
	return given
}

// IsInEnv reports whether $DISTLOCK_CLAIM names a claim of the current namespace.
func IsInEnv(claim *v1alpha1.LockClaim) bool {
	given := claimEnv()
	if isHandle(given) {
		return given == Handle(claim)
	}
	name, err := cli.NameOfKind("LockClaim", enclosing.ClaimEnv, given)
	return err == nil && name == claim.Name
}

// IsHoldInEnv reports whether $DISTLOCK_CLAIM names the claim behind a hold of a lock in the current namespace.
func IsHoldInEnv(l *v1alpha1.DistLock, h v1alpha1.Hold) bool {
	if h.Ref == nil || h.Owner != protocol.ClaimOwner(h.Ref.UID) {
		return false
	}
	claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: protocol.NamespaceOf(h.Ref, l.Namespace), Name: h.Ref.Name, UID: h.Ref.UID}}
	return IsInEnv(claim) && (claim.Namespace == l.Namespace || isHandle(claimEnv()))
}

// Describe says whose claim it is, as in `anna, until 17:00, load test [user anna (authenticated), …]`.
func Describe(claim *v1alpha1.LockClaim) string {
	owner := callerOf(claim)
	text := attribution.Summary(owner.Attribution, "LockClaim/"+claim.Name, time.Now())
	if owner.job != "" {
		text += " (job " + printable.Quote(owner.job) + ")"
	}
	return text + attribution.Details(owner.Attribution)
}
