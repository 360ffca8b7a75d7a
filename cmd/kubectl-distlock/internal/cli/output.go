package cli

import (
	"io"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/printers"
	"sigs.k8s.io/controller-runtime/pkg/client/apiutil"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/printable"
)

const (
	formatWide = "wide"
	// None is the cell for a missing value.
	None = inspect.None
)

// ListFlags select the objects to list and the output format.
type ListFlags struct {
	*genericclioptions.PrintFlags
	noHeaders     bool
	AllNamespaces bool
}

// Add registers the flags.
func (f *ListFlags) Add(cmd *cobra.Command) {
	f.PrintFlags = genericclioptions.NewPrintFlags("")
	f.AddFlags(cmd)
	cmd.Flag("output").Usage += " Or wide."
	cmd.Flags().BoolVar(&f.noHeaders, "no-headers", false, "Omit the table header.")
	cmd.Flags().BoolVarP(&f.AllNamespaces, "all-namespaces", "A", false, "List across all namespaces.")
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(append(f.AllowedFormats(), formatWide), NoFiles))
}

// CheckNamespaces rejects names together with --all-namespaces.
func (f *ListFlags) CheckNamespaces(names []string) error {
	if f.AllNamespaces && len(names) > 0 {
		return UsageError("--all-namespaces: cannot be combined with names: use -n")
	}
	return nil
}

// IsTable reports whether the output is a table.
func (f *ListFlags) IsTable() bool { return *f.OutputFormat == "" || *f.OutputFormat == formatWide }

// Printer returns a table or object printer, according to the flags. It prints a header only once.
func (f *ListFlags) Printer() (printers.ResourcePrinter, error) {
	if !f.IsTable() {
		return ObjectPrinter(f.PrintFlags)
	}
	return printers.NewTablePrinter(printers.PrintOptions{
		WithNamespace: f.AllNamespaces, Wide: *f.OutputFormat == formatWide, NoHeaders: f.noHeaders,
	}), nil
}

// ObjectPrinter prints objects and lists of them as kubectl does.
func ObjectPrinter(flags *genericclioptions.PrintFlags) (printers.ResourcePrinter, error) {
	p, err := flags.ToPrinter()
	if err != nil {
		return nil, UsageError("-o: %w", err)
	}
	return printers.ResourcePrinterFunc(func(o runtime.Object, w io.Writer) error {
		object, err := toUnstructured(o)
		if err != nil {
			return err
		}
		if !meta.IsListType(o) {
			return p.PrintObj(object, w)
		}
		list := &unstructured.UnstructuredList{Object: object.Object}
		err = meta.EachListItem(o, func(o runtime.Object) error {
			item, err := toUnstructured(o)
			list.Items = append(list.Items, *item)
			return err
		})
		if err != nil {
			return err
		}
		return p.PrintObj(list, w)
	}), nil
}

// toUnstructured converts an object for printing. The typed printers would round large tokens and omit the kind.
func toUnstructured(o runtime.Object) (*unstructured.Unstructured, error) {
	kind, err := apiutil.GVKForObject(o, Scheme)
	if err != nil {
		return nil, err
	}
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	object := &unstructured.Unstructured{Object: content}
	object.SetGroupVersionKind(kind)
	return object, err
}

// NewTable returns an empty table. The wide columns appear only with -o wide.
func NewTable(columns, wideColumns []string) *metav1.Table {
	t := &metav1.Table{}
	for _, name := range columns {
		t.ColumnDefinitions = append(t.ColumnDefinitions, metav1.TableColumnDefinition{Name: name})
	}
	for _, name := range wideColumns {
		t.ColumnDefinitions = append(t.ColumnDefinitions, metav1.TableColumnDefinition{Name: name, Priority: 1})
	}
	return t
}

// Row returns a table row for an object.
func Row(o runtime.Object, cells ...any) metav1.TableRow {
	for i, cell := range cells {
		if text, ok := cell.(string); ok {
			cells[i] = printable.Line(text)
		}
	}
	return metav1.TableRow{Cells: cells, Object: runtime.RawExtension{Object: o}}
}

// OrNone returns s, or None if it is empty.
func OrNone(s string) string {
	if s == "" {
		return None
	}
	return s
}

// OneOrAll returns the single named lock, or otherwise the list, as kubectl get does.
func OneOrAll(names []string, locks *v1alpha1.DistLockList) runtime.Object {
	if len(names) == 1 {
		return &locks.Items[0]
	}
	return locks
}
