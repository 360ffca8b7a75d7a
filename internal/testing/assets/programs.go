package assets

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/version"
)

// Names lists the programs of a control plane.
var Names = []string{"etcd", "kube-apiserver", "kube-controller-manager", "kubectl"}

// programs is a set of programs that is installed into one directory.
type programs struct {
	name     string
	names    []string
	checked  []string // programs whose version is checked
	released []string // programs that Kubernetes releases

	conda string // the pinned version on conda-forge; empty if there is none

	module     string   // the module below hack/controlplane that pins and builds them; empty if there is none
	pkg        string   // their package in that module
	toolchain  string   // the GOTOOLCHAIN for that module; empty if it needs no newer Go than DistLock
	borrowed   []string // programs that a source build takes from the newest control plane
	standalone []string // short-lived programs, built as separate binaries to start faster
}

var (
	controlPlane = programs{
		name: "control plane", names: Names, checked: []string{"kube-apiserver", "etcd"}, released: Names[1:],
		module: ".", pkg: ".", standalone: []string{"kubectl"},
	}
	node = programs{
		name: "node", names: []string{"kubelet", "kube-scheduler"}, checked: []string{"kubelet"}, released: []string{"kubelet", "kube-scheduler"},
		module: ".", pkg: "./node",
	}
	// etcd is built from source for a prebuilt control plane, because conda-forge's and Debian's are too old.
	etcd = programs{name: "etcd", names: []string{"etcd"}, checked: []string{"etcd"}, module: ".", pkg: "./etcd"}
)

// Newest selects the Kubernetes version in hack/controlplane/go.mod, which is that of DistLock's libraries.
const Newest = "newest"

// newestOnConda is the default version on a machine that would have to compile Newest.
const newestOnConda = "1.34"

// controlPlanes pins the versions that Options.Kubernetes can select.
var controlPlanes = map[string]programs{
	"1.32": installedFromConda("v1.32.3"),
	"1.33": installedFromConda("v1.33.4"),
	"1.34": installedFromConda("v1.34.3"),
	"1.35": builtFromModule("v1.35"),
	"1.36": builtFromModule("v1.36"),
	Newest: controlPlane,
	"1.38": builtFromModule("v1.38").withToolchain("go1.27.3"),
}

func installedFromConda(release string) programs {
	p := controlPlane
	p.conda = release
	p.module = ""
	return p
}

func builtFromModule(module string) programs {
	p := controlPlane
	p.module = module
	p.borrowed = []string{"etcd", "kubectl"}
	p.standalone = nil
	return p
}

func (p programs) withToolchain(name string) programs {
	p.toolchain = name
	return p
}

// candidates returns the control planes that satisfy Options.Kubernetes, best first.
func candidates(kubernetes string) ([]programs, error) {
	if kubernetes == "" {
		return []programs{controlPlane, controlPlanes[newestOnConda]}, nil
	}
	var versions []string
	for name, p := range controlPlanes {
		c, err := openCache(p)
		if err != nil {
			return nil, err
		}
		typed := "v" + strings.TrimPrefix(kubernetes, "v")
		minor := strings.Join(strings.Split(c.version, ".")[:2], ".")
		if kubernetes == name || typed == c.version || typed == minor {
			return []programs{p}, nil
		}
		versions = append(versions, strings.TrimPrefix(minor, "v"))
	}
	slices.Sort(versions)
	return nil, fmt.Errorf("no pinned binaries for Kubernetes %q: set KUBERNETES to one of %s, or unset it and point KUBEBUILDER_ASSETS at your own binaries",
		kubernetes, strings.Join(append(versions, Newest), ", "))
}

// Missing returns the Names that are not executable files in the directory.
func Missing(dir string) []string { return controlPlane.missing(dir) }

// dirName returns the name of the set's directory in the cache.
func (p programs) dirName() string { return strings.ReplaceAll(p.name, " ", "") }

func (p programs) missing(dir string) []string {
	var missing []string
	for _, name := range p.names {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil || !info.Mode().IsRegular() || info.Mode()&0o111 == 0 || info.Size() == 0 {
			missing = append(missing, name)
		}
	}
	return missing
}

// check verifies that the programs run on this machine and are recent enough. It returns
// their versions, such as "kube-apiserver 1.34.3, etcd 3.7.0".
func (p programs) check(ctx context.Context, dir string) (string, error) {
	var versions []string
	for _, name := range p.checked {
		v, err := versionOf(ctx, filepath.Join(dir, name))
		if err != nil {
			return "", err
		}
		oldest, symptom := "1.32.0", ""
		if name == "etcd" { // the API server's watch cache needs reliable progress notifications
			oldest, symptom = "3.5.13", `, because watches fail with "Too large resource version" on older ones`
		}
		if v.LessThan(version.MustParseGeneric(oldest)) {
			return "", fmt.Errorf("%s is version %s; DistLock needs %s or newer%s", name, v, oldest, symptom)
		}
		versions = append(versions, name+" "+v.String())
	}
	return strings.Join(versions, ", "), nil
}

var versionLine = regexp.MustCompile(`(?m)^(?:Kubernetes|etcd Version:) v?(\d+\.\d+\.\d+)`)

func versionOf(ctx context.Context, program string) (*version.Version, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, program, "--version").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s --version: %w: %s", filepath.Base(program), err, out)
	}
	found := versionLine.FindSubmatch(out)
	if found == nil {
		return nil, fmt.Errorf("%s --version printed no version: %q", filepath.Base(program), out)
	}
	return version.ParseGeneric(string(found[1]))
}
