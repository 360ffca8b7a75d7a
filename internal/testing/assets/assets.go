// Package assets returns the folder with the programs of the control plane, on which the
// local cluster and the tests run: etcd, kube-apiserver, kube-controller-manager and
// kubectl. envtest can use the folder as KUBEBUILDER_ASSETS. A real node also needs a
// kubelet and a kube-scheduler. They are in a folder of their own, because only the
// end-to-end tests use them.
//
// The package needs nothing but Go. If it can download releases, it does. Otherwise it
// builds hack/controlplane from Go modules. The result is cached for each version, so this
// happens once on a machine.
package assets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/version"
)

// Names has the programs that a complete folder contains.
var Names = []string{"etcd", "kube-apiserver", "kube-controller-manager", "kubectl"}

// programs are obtained together, and have a folder of their own.
type programs struct {
	name     string
	pkg      string // their package below hack/controlplane
	modfile  string // the module file that says the version; by default hack/controlplane/go.mod
	names    []string
	released []string // those that Kubernetes releases one by one; the others come with envtest
	borrowed []string // those that are taken from the newest control plane if this one is built
	apart    []string // those that start often and run briefly, so each is a binary of its own
	asked    string   // the program that is asked for its version
}

var (
	controlPlane = programs{
		name: "control plane", pkg: ".", asked: "kube-apiserver",
		names: Names, released: []string{"kube-controller-manager"}, apart: []string{"kubectl"},
	}
	node = programs{
		name: "node", pkg: "./node", asked: "kubelet",
		names: []string{"kubelet", "kube-scheduler"}, released: []string{"kubelet", "kube-scheduler"},
	}
)

// olderControlPlanes has the older versions of Kubernetes that can be asked for, and the
// module files that they are built with.
var olderControlPlanes = map[string]string{"1.32": "go.mod", "1.35": "1.35.mod"}

// controlPlaneOf returns the control plane of a minor version, such as "1.32". "" stands
// for the newest.
func controlPlaneOf(kubernetes string) (programs, error) {
	if kubernetes == "" {
		return controlPlane, nil
	}
	modfile, ok := olderControlPlanes[kubernetes]
	if !ok {
		return programs{}, fmt.Errorf("there is no control plane of Kubernetes %q here: take %s, or leave it out for the newest",
			kubernetes, strings.Join(slices.Sorted(maps.Keys(olderControlPlanes)), " or "))
	}
	older := controlPlane
	older.pkg, older.modfile, older.borrowed, older.apart = "./older", modfile, []string{"etcd", "kubectl"}, nil
	return older, nil
}

// oldest is the oldest version of Kubernetes on which DistLock is tested.
var oldest = version.MustParseGeneric("1.32.0")

// ErrNone means that no complete folder is there yet: Ensure makes one.
var ErrNone = errors.New("no control plane binaries on this machine yet; `make assets` gets them")

// Source says where Ensure may take the binaries from when none are cached.
type Source string

const (
	// FromAnywhere downloads releases where they can be reached and builds otherwise.
	FromAnywhere Source = "anywhere"
	// FromDownload takes releases or fails.
	FromDownload Source = "download"
	// FromModules builds hack/controlplane, without asking for releases.
	FromModules Source = "modules"
)

// Options of Ensure.
type Options struct {
	// From is by default FromAnywhere.
	From Source
	// Log receives messages about the progress, for people. With nil, there are none.
	Log io.Writer
	// Kubernetes is the minor version of the control plane, such as "1.32"; by default, it
	// is the newest. If it is set, KUBEBUILDER_ASSETS is ignored.
	Kubernetes string
}

// Find returns a complete folder that already exists: KUBEBUILDER_ASSETS, or the cached
// one. If there is none, it returns ErrNone.
func Find(ctx context.Context) (string, error) {
	given, err := fromEnv(ctx, io.Discard)
	if given != "" || err != nil {
		return given, err
	}
	c, err := openCache(controlPlane)
	if err != nil {
		return "", err
	}
	if Missing(c.folder()) != nil {
		return "", ErrNone
	}
	return c.folder(), nil
}

// Ensure returns a complete folder, and creates it if there is none. A download takes up to
// some minutes, and a build up to half an hour. If two processes call it at the same time,
// one does the work and the other one waits.
func Ensure(ctx context.Context, o Options) (string, error) {
	if o.Log == nil {
		o.Log = io.Discard
	}
	if o.Kubernetes == "" {
		if given, err := fromEnv(ctx, o.Log); given != "" || err != nil {
			return given, err
		}
	}
	what, err := controlPlaneOf(o.Kubernetes)
	if err != nil {
		return "", err
	}
	return ensure(ctx, what, o)
}

// EnsureNode does the same for kubelet and kube-scheduler.
func EnsureNode(ctx context.Context, o Options) (string, error) {
	if o.Log == nil {
		o.Log = io.Discard
	}
	return ensure(ctx, node, o)
}

func ensure(ctx context.Context, what programs, o Options) (string, error) {
	c, err := openCache(what)
	if err != nil {
		return "", err
	}
	if what.missing(c.folder()) == nil {
		return c.folder(), nil
	}
	unlock, err := c.lock(ctx, o.Log)
	if err != nil {
		return "", err
	}
	defer unlock()
	if what.missing(c.folder()) == nil { // another run has created it while this one waited
		return c.folder(), nil
	}
	return c.folder(), c.fill(ctx, o)
}

// Missing returns those of Names that are not in the folder as executable files.
func Missing(folder string) []string { return controlPlane.missing(folder) }

// folder returns the name of their folder in the cache.
func (p programs) folder() string { return strings.ReplaceAll(p.name, " ", "") }

func (p programs) missing(folder string) []string {
	var missing []string
	for _, name := range p.names {
		info, err := os.Stat(filepath.Join(folder, name))
		if err != nil || !info.Mode().IsRegular() || info.Mode()&0o111 == 0 || info.Size() == 0 {
			missing = append(missing, name)
		}
	}
	return missing
}

// fromEnv returns KUBEBUILDER_ASSETS if the folder is complete, and "" if the variable is
// unset or a program is missing: setup-envtest never provides kube-controller-manager. It
// fails if the folder does not exist, or if its programs are too old.
func fromEnv(ctx context.Context, log io.Writer) (string, error) {
	given := os.Getenv("KUBEBUILDER_ASSETS")
	if given == "" {
		return "", nil
	}
	folder, err := filepath.Abs(given)
	if err != nil {
		return "", fmt.Errorf("KUBEBUILDER_ASSETS: %w", err)
	}
	if info, err := os.Stat(folder); err != nil || !info.IsDir() {
		return "", fmt.Errorf("KUBEBUILDER_ASSETS is set to %s, which is not a folder: unset it, or point it at one that holds %s",
			given, strings.Join(Names, ", "))
	}
	if missing := Missing(folder); missing != nil {
		_, _ = fmt.Fprintf(log, "assets: KUBEBUILDER_ASSETS (%s) has no %s: not used\n", given, strings.Join(missing, ", "))
		return "", nil
	}
	if _, ran := proven.Load(folder); ran {
		return folder, nil
	}
	if _, err := controlPlane.version(ctx, folder); err != nil {
		return "", fmt.Errorf("KUBEBUILDER_ASSETS (%s): %w", given, err)
	}
	proven.Store(folder, true)
	return folder, nil
}

// proven has the folders whose programs have run for this process. Asking an API server for
// its version takes as long as a kubectl command, and each command needs the folder.
var proven sync.Map

// version asks one of the programs in the folder for its version. This also proves that it
// runs on this machine. version fails if it is too old.
func (p programs) version(ctx context.Context, folder string) (*version.Version, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, filepath.Join(folder, p.asked), "--version").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s --version: %w: %s", p.asked, err, out)
	}
	v, err := version.ParseGeneric(strings.TrimPrefix(strings.TrimSpace(string(out)), "Kubernetes "))
	if err != nil {
		return nil, fmt.Errorf("%s --version: %w", p.asked, err)
	}
	if v.LessThan(oldest) {
		return nil, fmt.Errorf("%s is version %s; DistLock needs %s or newer", p.asked, v, oldest)
	}
	return v, nil
}
