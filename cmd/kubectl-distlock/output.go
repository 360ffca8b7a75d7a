package main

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

	"github.com/distlock-dev/distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/printable"
)

const (
	formatWide = "wide"
	none       = inspect.None
)

// listFlags say what a verb lists, and how it prints that.
type listFlags struct {
	*genericclioptions.PrintFlags
	noHeaders     bool
	allNamespaces bool
}

func (f *listFlags) add(cmd *cobra.Command) {
	f.PrintFlags = genericclioptions.NewPrintFlags("")
	f.AddFlags(cmd)
	cmd.Flag("output").Usage += " Or wide."
	cmd.Flags().BoolVar(&f.noHeaders, "no-headers", false, "Omit the table header.")
	cmd.Flags().BoolVarP(&f.allNamespaces, "all-namespaces", "A", false, "List across all namespaces.")
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(append(f.AllowedFormats(), formatWide), noFiles))
}

func (f *listFlags) checkNamespaces(names []string) error {
	if f.allNamespaces && len(names) > 0 {
		return usageError("--all-namespaces: cannot be combined with names: use -n")
	}
	return nil
}

func (f *listFlags) wantsTable() bool { return *f.OutputFormat == "" || *f.OutputFormat == formatWide }

// printer prints tables if the user wants one, else objects. It prints a header only once.
func (f *listFlags) printer() (printers.ResourcePrinter, error) {
	if !f.wantsTable() {
		return objectPrinter(f.PrintFlags)
	}
	return printers.NewTablePrinter(printers.PrintOptions{
		WithNamespace: f.allNamespaces, Wide: *f.OutputFormat == formatWide, NoHeaders: f.noHeaders,
	}), nil
}

// objectPrinter prints objects and lists of them as kubectl does.
func objectPrinter(flags *genericclioptions.PrintFlags) (printers.ResourcePrinter, error) {
	p, err := flags.ToPrinter()
	if err != nil {
		return nil, usageError("-o: %w", err)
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

// toUnstructured returns an object in the form in which kubectl prints it. Printers of Go types
// would round large tokens, and leave out the kind.
func toUnstructured(o runtime.Object) (*unstructured.Unstructured, error) {
	kind, err := apiutil.GVKForObject(o, scheme)
	if err != nil {
		return nil, err
	}
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	object := &unstructured.Unstructured{Object: content}
	object.SetGroupVersionKind(kind)
	return object, err
}

// newTable makes an empty table. Its wide columns show with -o wide only.
func newTable(columns, wideColumns []string) *metav1.Table {
	t := &metav1.Table{}
	for _, name := range columns {
		t.ColumnDefinitions = append(t.ColumnDefinitions, metav1.TableColumnDefinition{Name: name})
	}
	for _, name := range wideColumns {
		t.ColumnDefinitions = append(t.ColumnDefinitions, metav1.TableColumnDefinition{Name: name, Priority: 1})
	}
	return t
}

func row(o runtime.Object, cells ...any) metav1.TableRow {
	for i, cell := range cells {
		if text, ok := cell.(string); ok {
			cells[i] = printable.Line(text)
		}
	}
	return metav1.TableRow{Cells: cells, Object: runtime.RawExtension{Object: o}}
}

func orNone(s string) string {
	if s == "" {
		return none
	}
	return s
}
