package main

import "testing"

func TestCheck_Statements(t *testing.T) {
	for statement, want := range map[string]int{
		"a.x, b = 1, 2":                  1,
		"a, b = b, a":                    0,
		"a.x, a.y = f()":                 0,
		"if a = f(); a > 0 {}":           1,
		"if a += f(); a > 0 {}":          1,
		"if a := f(); a > 0 {}":          0,
		"if a, err = f(); err != nil {}": 0,
		"return a || b && c":             1,
		"return (a && b) || c":           1,
		"return a && (b || c)":           0,
	} {
		findings, err := check("f.go", "package p; func _() { "+statement+" }")
		if err != nil || len(findings) != want {
			t.Errorf("%s: got %q, %v; want %d findings", statement, findings, err, want)
		}
	}
}
