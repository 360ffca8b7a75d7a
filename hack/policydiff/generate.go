package policydiff

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/util/json"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/policysource"
)

// Each of these is the n in "one of n".
const (
	removalRarity      = 6  // an edit removes its part
	otherAuthorRarity  = 4  // a request gets a random user, and likewise a random field manager
	strayEditRarity    = 3  // a request gets an edit from outside its theme
	largeMapRarity     = 60 // a request gets a map at the bound, or just above it
	longListRarity     = 60 // a written list gets such a length
	sameManifestRarity = 3  // an update sends the manifest that created its object
)

// mapSizes and listSizes are at the bounds of the policies' loops, and just above. A loop over 4,096 containers would take seconds.
var (
	mapSizes  = []int{256, 257}
	listSizes = map[string][]int{
		"ownerReferences": {1024, 1025}, "managedFields": {1024, 1025}, "conditions": {1024, 1025}, "args": {1023, 1024, 1025},
		"env": {256, 257, 1024, 1025}, "initContainers": {64, 65, 4097}, "containers": {4097}, "containerStatuses": {4097},
	}
)

// generator produces the same requests for the same seed.
type generator struct {
	random     *rand.Rand
	vocabulary vocabulary
	scenarios  map[string]scenario
	themes     map[string][][]part // by scenario
	gate       []*evaluator
}

// generateRequests returns the fixed cases, and then rounds times the sum of the scenarios' weights in random requests. If the given gate
// changes the object of a random request, that is followed by the one which the validating policies would see.
func generateRequests(ctx context.Context, gate manifests, seed uint64, rounds int) ([]request, error) {
	g := &generator{random: rand.New(rand.NewPCG(seed, 0)), scenarios: map[string]scenario{}, themes: map[string][][]part{}}
	if err := g.load(gate); err != nil {
		return nil, err
	}
	requests, err := readCases()
	if err != nil {
		return nil, err
	}
	for range rounds {
		for _, name := range slices.Sorted(maps.Keys(g.scenarios)) {
			for range g.scenarios[name].Weight {
				sent := g.request(ctx, name)
				requests = append(requests, sent)
				if admitted, isChanged := g.admit(ctx, sent); isChanged {
					requests = append(requests, admitted)
				}
			}
		}
	}
	return requests, nil
}

func (g *generator) load(gate manifests) error {
	if err := readYAML("testdata/vocabulary.yaml", &g.vocabulary); err != nil {
		return err
	}
	scenarios, err := readScenarios()
	if err != nil {
		return err
	}
	for _, s := range scenarios {
		g.scenarios[s.Name] = s
		for _, texts := range s.Themes {
			var theme []part
			for _, text := range texts {
				p, err := parsePart(text)
				if err != nil {
					return fmt.Errorf("scenario %q: %w", s.Name, err)
				}
				p.values = g.vocabulary[originalKey(p.name)]
				if len(p.values) == 0 {
					return fmt.Errorf("scenario %q: the part %q has no values; add them to testdata/vocabulary.yaml", s.Name, text)
				}
				theme = append(theme, p)
			}
			g.themes[s.Name] = append(g.themes[s.Name], theme)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(gate)) {
		if !policy.IsMutating("distlock-"+name) || name == "gate-late-jobs" {
			continue
		}
		e, err := compileOrdered(gate[name])
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		g.gate = append(g.gate, e)
	}
	return nil
}

func (g *generator) admit(ctx context.Context, r request) (_ request, isChanged bool) {
	for _, e := range g.gate {
		if patched := e.evaluate(ctx, r).Patched; patched != nil {
			r.Object = patched
			isChanged = true
		}
	}
	return r, isChanged
}

func (g *generator) request(ctx context.Context, name string) request {
	r := g.typicalRequest(ctx, g.scenarios[name])
	if r.User == "" {
		r.User = "alice"
	}
	for _, field := range []string{"user", "fieldManager"} {
		if g.oneIn(otherAuthorRarity) {
			g.edit(&r, part{level: "request", path: []string{field}, values: g.vocabulary[field]})
		}
	}
	share := pick(g, []float64{0.15, 0.35, 0.7}) // some rules need one edit, and others four at once
	for _, p := range pick(g, g.themes[name]) {
		if g.random.Float64() < share {
			g.edit(&r, p)
		}
	}
	if g.oneIn(strayEditRarity) {
		g.edit(&r, g.strayPart(name))
	}
	if g.oneIn(largeMapRarity) {
		g.enlargeMap(r)
	}
	return r
}

func (g *generator) typicalRequest(ctx context.Context, s scenario) request {
	var r request
	if s.Updates != "" && (len(s.Requests) == 0 || g.oneIn(2)) {
		creation := g.request(ctx, s.Updates)
		stored, _ := g.admit(ctx, creation)
		r = request{OldObject: stored.Object, Object: stored.Object}
		if g.oneIn(sameManifestRarity) {
			r.Object = creation.Object
		}
	} else {
		r = pick(g, s.Requests)
	}
	return r.completed()
}

// strayPart returns a part of any theme of a scenario, or any key that the policies know.
func (g *generator) strayPart(name string) part {
	if !g.oneIn(3) {
		return pick(g, pick(g, g.themes[name]))
	}
	key := pick(g, policysource.KnownKeys())
	values := slices.Concat(g.vocabulary[originalKey(key)], []any{"true"})
	return part{level: "any", path: []string{"metadata", pick(g, []string{"annotations", "annotations", "labels"}), key}, values: values}
}

func (g *generator) edit(r *request, p part) {
	if p.level == "request" {
		text, _ := json.Marshal(object{p.path[0]: pick(g, p.values)})
		if err := json.Unmarshal(text, r); err != nil {
			panic(fmt.Sprintf("testdata/vocabulary.yaml: %s: %v", p.path[0], err))
		}
		return
	}
	path := g.pathOf(r.subject().Object, p)
	value := g.valueOf(p)
	for _, o := range g.sidesOf(*r) {
		set(o, path, value)
		if g.oneIn(4) { // the two sides then differ, but both have the part
			value = g.valueOf(p)
		}
	}
	complete(r.Object)
	completeStored(r.OldObject)
}

// sidesOf returns the objects of a request that an edit changes.
func (g *generator) sidesOf(r request) []object {
	if r.Object == nil || r.OldObject == nil {
		return []object{r.subject().Object}
	}
	both := []object{r.OldObject, r.Object}
	return pick(g, [][]object{both, both, {r.Object}, {r.Object}, {r.OldObject}})
}

func (g *generator) pathOf(o object, p part) []string {
	levels := levelsOf(o)
	level := p.level
	if level == "any" {
		level = pick(g, slices.Sorted(maps.Keys(levels)))
	}
	path := slices.Concat(levels[level], p.path)
	for i, segment := range path {
		if segment == "*" {
			path[i] = strconv.Itoa(g.random.IntN(6))
		}
	}
	return path
}

// valueOf returns a value for a part, or nil to remove it. A field is removed only if its vocabulary has null.
func (g *generator) valueOf(p part) any {
	isMapEntry := slices.Contains(p.path, "annotations") || slices.Contains(p.path, "labels")
	if isMapEntry && g.oneIn(removalRarity) {
		return nil
	}
	value := pick(g, p.values)
	if g.oneIn(4) {
		value = p.values[0]
	}
	items, isList := value.([]any)
	sizes := listSizes[p.path[len(p.path)-1]]
	if !isList || sizes == nil || !g.oneIn(longListRarity) {
		return value
	}
	return lengthened(items, pick(g, sizes))
}

func (g *generator) enlargeMap(r request) {
	field := pick(g, []string{"annotations", "annotations", "labels"})
	path := g.pathOf(r.subject().Object, part{level: "any", path: []string{"metadata", field}})
	size := pick(g, mapSizes)
	for _, o := range g.sidesOf(r) {
		fill(o, path, size)
	}
}

func (g *generator) oneIn(n int) bool { return g.random.IntN(n) == 0 }

func pick[T any](g *generator, choices []T) T { return choices[g.random.IntN(len(choices))] }
