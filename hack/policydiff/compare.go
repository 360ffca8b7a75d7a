package policydiff

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// comparison has two versions of one policy.
type comparison struct {
	name          string
	before, after *evaluator
	intended      []intendedChange
}

func newComparison(name string, before, after manifest, intended []intendedChange) (*comparison, error) {
	c := &comparison{name: name}
	for _, change := range intended {
		if slices.Contains(change.policies, name) {
			c.intended = append(c.intended, change)
		}
	}
	var err error
	c.before, err = compileOrdered(before)
	if err != nil {
		return nil, err
	}
	c.after, err = compileOrdered(after)
	return c, err
}

func (c *comparison) differs(ctx context.Context, r request) bool {
	return !reflect.DeepEqual(c.before.evaluate(ctx, r), c.after.evaluate(ctx, r))
}

func (c *comparison) isIntended(r request) bool {
	return slices.ContainsFunc(c.intended, func(change intendedChange) bool { return change.applies(r) })
}

// problems reports the undeclared differences on the given requests, and each declaration that explains no difference.
func (c *comparison) problems(ctx context.Context, requests []request) (problems []string) {
	var differing, undeclared []request
	for _, r := range requests {
		if !c.differs(ctx, r) {
			continue
		}
		differing = append(differing, r)
		if !c.isIntended(r) {
			undeclared = append(undeclared, r)
		}
	}
	if len(undeclared) > 0 {
		problems = append(problems, c.describe(ctx, undeclared))
	}
	for _, change := range c.intended {
		if !slices.ContainsFunc(differing, change.applies) {
			problems = append(problems, fmt.Sprintf("%s: no generated request shows the intended change %q. Add it to testdata/cases.yaml, or delete it from intended.go.",
				c.name, change.reason))
		}
	}
	return problems
}

// describe shows the smallest of some differing requests, without the parts that the difference does not need.
func (c *comparison) describe(ctx context.Context, differing []request) string {
	smallest := slices.MinFunc(differing, func(a, b request) int { return len(asYAML(a)) - len(asYAML(b)) })
	failures := func(r request) [2]bool {
		return [2]bool{c.before.evaluate(ctx, r).hasFailure(), c.after.evaluate(ctx, r).hasFailure()}
	}
	original := failures(smallest)
	small := shrink(smallest, func(r request) bool {
		return c.differs(ctx, r) && !c.isIntended(r) && failures(r) == original
	})
	before, after := c.before.evaluate(ctx, small.completed()), c.after.evaluate(ctx, small.completed())
	if before.Settings == after.Settings {
		before.Settings = ""
		after.Settings = ""
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%s behaves differently for %d requests. If that is intended, declare it in intended.go. One of them:\n", c.name, len(differing))
	text.WriteString(asYAML(object{"request": small}) + asYAML(object{"before": before}) + asYAML(object{"now": after}))
	return text.String()
}

func (o outcome) hasFailure() bool {
	return o.Fails || slices.ContainsFunc(o.Violations, func(v violation) bool { return v.Fails })
}
