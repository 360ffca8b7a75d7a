package upgrade

// This file loads the files in testdata/stored. Each has the objects of one stored format, one per line. They are written
// straight to etcd, because the API server would change their UIDs and times, and the gate their contents.

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// etcdPrefixes has the key prefix of each kind, below /registry.
var etcdPrefixes = map[string]string{
	"DistLock":    "distlock.dev/distlocks",
	"LockClaim":   "distlock.dev/lockclaims",
	"LockHistory": "distlock.dev/lockhistories",
	"CronJob":     "cronjobs",
	"Job":         "jobs",
	"Pod":         "pods",
}

// storedCluster is a control plane with this version's CRDs and policies, into which files are loaded.
type storedCluster struct {
	*cluster.Cluster
	admin client.WithWatch
	etcd  *clientv3.Client
}

// storedFormat is the namespace of one file.
type storedFormat struct {
	*storedCluster
	namespace string
	locks     []*v1alpha1.DistLock // as stored
}

// newStoredCluster returns a cluster without any running controller, which would act on a partly loaded namespace.
func newStoredCluster(t *testing.T) *storedCluster {
	t.Helper()
	c, err := cluster.Start(t.Context(), cluster.Options{NoPods: true})
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, c.Stop()) })
	fixture.Must(t, c.Install(t.Context(), env.Root(t)))
	admin, err := client.NewWithWatch(c.Config(), client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{c.EtcdURL()}})
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, etcd.Close()) })
	c.ControllerManager.Stop()
	return &storedCluster{Cluster: c, admin: admin, etcd: etcd}
}

// startControllers starts the controllers of Kubernetes, and a replica of this version with the given flags.
func (c *storedCluster) startControllers(t *testing.T, flags ...string) {
	t.Helper()
	fixture.Must(t, c.ControllerManager.Start(t.Context()))
	replica := faults.StartReplica(t, c.Cluster, faults.ReplicaOptions{Name: "new", Path: env.BuildController(t), Flags: flags})
	t.Cleanup(func() { fixture.Must(t, replica.Stop()) })
	fixture.Must(t, c.AwaitGate(t.Context()))
}

// load stores a file's objects, and checks that the schemas and the Go types keep every field. The file's namespaces
// "default" and "guest" are renamed after its version.
func (c *storedCluster) load(t *testing.T, file string) *storedFormat {
	t.Helper()
	version := strings.TrimSuffix(filepath.Base(file), ".jsonl")
	f := &storedFormat{storedCluster: c, namespace: "v" + strings.ReplaceAll(version, ".", "-")}
	c.createNamespace(t, f.namespace)
	text, err := os.ReadFile(file)
	fixture.Must(t, err)
	for line := range strings.Lines(f.renamed(string(movedToNow(t, text)))) {
		stored := &unstructured.Unstructured{}
		fixture.Must(t, stored.UnmarshalJSON([]byte(line)))
		key := "/registry/" + etcdPrefixes[stored.GetKind()] + "/" + client.ObjectKeyFromObject(stored).String()
		_, err := c.etcd.Put(t.Context(), key, line)
		fixture.Must(t, err)
		if stored.GroupVersionKind().Group != v1alpha1.GroupVersion.Group {
			continue
		}
		if l, isLock := c.readWhole(t, stored).(*v1alpha1.DistLock); isLock {
			f.locks = append(f.locks, l)
		}
	}
	return f
}

func (c *storedCluster) createNamespace(t *testing.T, name string) {
	t.Helper()
	fixture.Must(t, c.admin.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}))
}

// guest returns the second namespace of the file, which load does not create. In a hub, it is that of the member.
func (f *storedFormat) guest() string { return f.namespace + "-guest" }

func (f *storedFormat) renamed(text string) string {
	return strings.NewReplacer(
		`"namespace":"default"`, `"namespace":"`+f.namespace+`"`,
		`"default/`, `"`+f.namespace+`/`,
		`/default/`, `/`+f.namespace+`/`,
		`"guest"`, `"`+f.guest()+`"`,
		`/guest`, `/`+f.guest(),
	).Replace(text)
}

// readWhole reads a stored object into its Go type, and checks that no field has been lost or changed.
func (c *storedCluster) readWhole(t *testing.T, stored *unstructured.Unstructured) client.Object {
	t.Helper()
	empty, err := env.Scheme().New(stored.GroupVersionKind())
	fixture.Must(t, err)
	served := empty.(client.Object)
	key := client.ObjectKeyFromObject(stored)
	fixture.Must(t, c.admin.Get(t.Context(), key, served))
	got := contentOf(t, served)
	want := contentOf(t, stored)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s %s is read as\n%v, but was stored as\n%v", stored.GetKind(), key, got, want)
	}
	return served
}

// contentOf returns the fields that DistLock defines.
func contentOf(t *testing.T, object any) (content map[string]any) {
	t.Helper()
	text, err := json.Marshal(object)
	fixture.Must(t, err)
	fixture.Must(t, json.Unmarshal(text, &content))
	for _, field := range []string{"apiVersion", "kind", "metadata"} {
		delete(content, field)
	}
	status, _ := content["status"].(map[string]any)
	if len(status) == 0 {
		delete(content, "status")
	}
	return content
}

var (
	timestamp = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d`)
	// writeTime matches the time of an entry in managedFields.
	writeTime = regexp.MustCompile(`"time":"` + timestamp.String())
)

// movedToNow shifts all times so that the latest write is now. No time limit has passed then.
func movedToNow(t *testing.T, text []byte) []byte {
	t.Helper()
	const layout = "2006-01-02T15:04:05"
	parse := func(stored []byte) time.Time {
		at, err := time.Parse(layout, string(timestamp.Find(stored)))
		fixture.Must(t, err)
		return at
	}
	latest := parse(slices.MaxFunc(writeTime.FindAll(text, -1), bytes.Compare))
	shift := time.Since(latest).Truncate(time.Second)
	return timestamp.ReplaceAllFunc(text, func(stored []byte) []byte {
		return []byte(parse(stored).Add(shift).Format(layout))
	})
}
