package lockfile

import (
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
	"sigs.k8s.io/yaml"
)

// ledger has a token that a float cannot represent, and a record that YAML must quote.
const ledger = `{"apiVersion": "distlock.dev/v1alpha1", "kind": "DistLock",
  "metadata": {"creationTimestamp": "2026-01-02T03:04:05Z", "name": "ledger", "namespace": "payments"},
  "spec": {"remember": 5},
  "status": {"done": ["1.10", "invoices@60"], "fencingToken": 1766000000000000001, "rules": 2}}`

const claim = `{"apiVersion": "distlock.dev/v1alpha1", "kind": "LockClaim", "metadata": {"name": "mine"}}`

func list(items ...string) string {
	return `{"apiVersion": "v1", "items": [` + strings.Join(items, ",") + `], "kind": "List", "metadata": {"resourceVersion": ""}}`
}

// page returns a list as the API server sends it. next is empty in the last page.
func page(next string, items ...string) string {
	return `{"apiVersion": "distlock.dev/v1alpha1", "items": [` + strings.Join(items, ",") + `], "kind": "DistLockList", "metadata": {"continue": "` + next + `"}}`
}

func array(items ...string) string { return "[\n  " + strings.Join(items, ",\n  ") + "\n]\n" }

func asYAML(t *testing.T, text string) string {
	t.Helper()
	converted, err := yaml.JSONToYAML([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return string(converted)
}

func hasWholeLedger(f *File) bool {
	return len(f.Locks) == 1 && f.Locks[0].Status.FencingToken == 1766000000000000001 && slices.Equal(f.Locks[0].Status.Done, []string{"1.10", "invoices@60"})
}

// Each form of an export gives the same lock, and other kinds are counted.
func TestRead_Forms(t *testing.T) {
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(list(ledger, claim))
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"JSON list":          list(ledger, claim),
		"YAML list":          asYAML(t, list(ledger, claim)),
		"JSON stream":        ledger + "\n" + list(claim),
		"YAML stream":        "---\n" + asYAML(t, claim) + "---\n# empty\n---\n" + asYAML(t, ledger),
		"JSON array":         array(ledger, claim),
		"array of lists":     array(list(ledger), list(claim)),
		"all pages":          page("next", ledger) + page("", claim),
		"comment above JSON": "# backup\n" + list(ledger, claim),
		"YAML alias":         "kind: List\nspare: &lock " + ledger + "\nitems: [*lock, " + claim + "]\n",
		"CRLF":               strings.ReplaceAll(asYAML(t, list(ledger, claim)), "\n", "\r\n"),
		"byte order mark":    "\uFEFF" + list(ledger, claim),
		"UTF-16":             utf16,
	} {
		f, err := Read(strings.NewReader(text))
		if err != nil || !hasWholeLedger(f) || f.Skipped["LockClaim"] != 1 {
			t.Errorf("%s: got %+v, error %v", name, f, err)
		}
	}
}

// A file that is cut off at any byte gives an error, no lock, or the whole lock. The exception is a single lock in YAML that
// ends with a whole line before its first record, because a lock that was never used looks the same.
func TestRead_Truncated(t *testing.T) {
	single := asYAML(t, ledger)
	for _, text := range []string{ledger, list(ledger), array(ledger), asYAML(t, list(ledger)), single} {
		for end := range len(text) {
			cut := text[:end]
			f, err := Read(strings.NewReader(cut))
			looksUnused := text == single && strings.HasSuffix(cut, "\n") && strings.Contains(cut, "remember") && !strings.Contains(cut, "1.10")
			if err == nil && len(f.Locks) > 0 && !hasWholeLedger(f) && !looksUnused {
				t.Errorf("accepted:\n%s", cut)
			}
		}
	}
}

// The error for invalid input says what is wrong, and where.
func TestRead_Invalid(t *testing.T) {
	with := func(from, to string) string { return list(claim, strings.Replace(ledger, from, to, 1)) }
	for want, text := range map[string]string{
		"instead of a Kubernetes object":                         "NAME     HOLDER   TOKEN\nledger            412\n",
		"line 3: invalid character":                              with(`"spec"`, `spec`),
		`key "items" already set`:                                strings.Repeat(asYAML(t, list(ledger)), 2),
		`items[1]: DistLock "Ledger": metadata.name`:             with("ledger", "Ledger"),
		`metadata.namespace: "a/b"`:                              with("payments", "a/b"),
		`kind: "Distlock"`:                                       with("DistLock", "Distlock"),
		`apiVersion: "distlock.dev/v2"`:                          with("v1alpha1", "v2"),
		`spec: json: unknown field "remembr"`:                    with("remember", "remembr"),
		"status.fencingToken: -1 must be":                        with("1766000000000000001", "-1"),
		"fencingToken of type int64":                             with("1766000000000000001", "1.5"),
		`status.done[0]: "" must have 1 to 128`:                  with("1.10", ""),
		"status.done: has 202 records, but a lock has at most 2": with(`"1.10",`, strings.Repeat(`"a",`, 201)),
	} {
		if _, err := Read(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}

// A file is rejected with its real cause, even if its locks are valid.
func TestRead_Cause(t *testing.T) {
	const warning = "Warning: version difference between client and server"
	for name, c := range map[string]struct{ text, want string }{
		"first page":             {text: page("next", ledger), want: "metadata.continue"},
		"first page in YAML":     {text: asYAML(t, page("next", ledger)), want: "metadata.continue"},
		"two of three pages":     {text: page("second", ledger) + page("third", claim), want: "metadata.continue"},
		"warning above a list":   {text: warning + "\n" + list(ledger), want: `line 1: "` + warning + `" is not part of the JSON`},
		"log above an array":     {text: "\r\nE0104 memcache.go:265] \x1b[1m\r\n" + array(ledger), want: `line 2: "E0104 memcache.go:265] \x1b[1m" is not part`},
		"warning in brackets":    {text: "[WARNING] old\n" + list(ledger), want: `line 1: "[WARNING] old" is not part`},
		"comment above a stream": {text: "# backup\n" + list(claim) + "\n" + list(ledger), want: "has several values"},
		"broken JSON in YAML":    {text: asYAML(t, claim) + "---\n" + ledger[:80], want: "is incomplete, or is neither"},
		"number in an array":     {text: array(ledger, "7"), want: "[1]: has 7 instead of a Kubernetes object"},
		"sequence in YAML":       {text: asYAML(t, array(ledger)), want: "instead of a Kubernetes object"},
		"alias in its own node":  {text: "kind: List\nitems: &all [*all]\n", want: "contains itself"},
	} {
		if _, err := Read(strings.NewReader(c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got the error %v, want %q", name, err, c.want)
		}
	}
}

// The size limit applies to what the aliases of all documents expand to, and a file that exceeds it is never expanded.
func TestRead_LargeAliases(t *testing.T) {
	repeat := func(value string, times int) string {
		return "---\nkind: ConfigMap\none: &one " + value + "\nmany: [" + strings.Repeat("*one, ", times) + "]\n"
	}
	large := strings.Repeat("x", 100_000)
	if _, err := read(strings.NewReader(repeat(large, 8)), 1); err != nil {
		t.Errorf("below the limit: %v", err)
	}
	for name, text := range map[string]string{
		"one document":      repeat(large, 1000),
		"several documents": strings.Repeat(repeat(large, 4), 3),
		"nested":            repeat("[&part "+large+", *part, *part]", 3),
		"escapes":           repeat(strings.Repeat("<", 100_000), 2),
		"binary":            repeat("!!binary "+strings.Repeat("A", 100_000), 3),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := read(strings.NewReader(text), 1)
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(err.Error(), "larger than 1 MiB once its YAML aliases are expanded") {
			t.Errorf("%s: got the error %v", name, err)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 50<<20 {
			t.Errorf("%s: reading allocated %d bytes", name, allocated)
		}
	}
}

// endless is an input that never ends.
type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

func TestRead_TooLarge(t *testing.T) {
	if _, err := read(io.MultiReader(strings.NewReader(ledger), endless{}), 1); err == nil || !strings.Contains(err.Error(), "larger than 1 MiB") {
		t.Errorf("got the error %v", err)
	}
}
