package policysource

import (
	"strings"
	"testing"
)

// A long line breaks at its weakest operators first, and never inside a string. In the cases, LONG stands for a long identifier.
func TestLayout_Breaks(t *testing.T) {
	long := strings.NewReplacer("LONG", strings.Repeat("x", 70))
	for name, c := range map[string]struct{ text, want string }{
		"short":       {text: "a || b && LONG", want: "a || b && LONG"},
		"operators":   {text: "a || LONG && LONG", want: "a\n|| LONG\n  && LONG"},
		"conditional": {text: "a ? LONG + b : LONG", want: "a\n? LONG + b\n: LONG"},
		"comparison":  {text: "LONG + a < LONG + b", want: "LONG + a\n< LONG + b"},
		"brackets":    {text: "a.all(b, LONG || LONG)[0]", want: "a.all(\n  b,\n  LONG\n  || LONG)[0]"},
		"list":        {text: "[LONG, a, LONG, b]", want: "[\n  LONG, a,\n  LONG, b]"},
		"strings":     {text: `"LONG, (\" || \\" + "LONG && ]"`, want: `"LONG, (\" || \\"` + "\n" + `+ "LONG && ]"`},
	} {
		t.Run(name, func(t *testing.T) {
			if got, want := layout(long.Replace(c.text), ""), long.Replace(c.want); got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}
