package cluster_test

import (
	"bytes"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

const goRedis = "github.com/redis/go-redis/"

// behindBoundary has the packages that use go-redis for importers that do not. The kit's packages oracle and bystanders are not
// among them, because they work with a client of their caller.
var behindBoundary = []string{"internal/backend/rediscache", "cluster_test/kit/services", "cluster_test/kit/counting", "cluster_test/kit/tutorial"}

// The compiler generates some 1,500 methods of go-redis again in each package that uses a type from which it can reach a client of
// that library. That takes several seconds for each package, and unexported fields and methods count too.
func TestBoundary_ImportersCannotReachGoRedis(t *testing.T) {
	t.Parallel()
	for _, p := range importAll(t, behindBoundary...) {
		for _, way := range waysToGoRedis(p) {
			if !strings.HasPrefix(way, "services.GoRedis > ") { // it exists for the tests that want a client
				t.Errorf("each importer that uses this name compiles the methods of go-redis again: %s", way)
			}
		}
	}
}

// The body of a function that the compiler inlines can lead there too, which only the compiled importers show.
func TestBoundary_PackagesThatDoNotCallGoRedisHaveNoneOfItsMethods(t *testing.T) {
	t.Parallel()
	const someMethod = ").ZRevRangeByScoreWithScores"
	callers := 0
	for _, p := range goListIn(t, ".", "", "-export", "-deps", "./cmd/node", "./cluster_test/kit/counting") {
		if !strings.HasPrefix(p.ImportPath, module) {
			continue
		}
		archive, err := os.ReadFile(p.Export)
		if err != nil {
			t.Fatal(err)
		}

		hasMethods := bytes.Contains(archive, []byte(someMethod))
		isCaller := slices.ContainsFunc(p.Imports, func(path string) bool { return strings.HasPrefix(path, goRedis) })
		if hasMethods && isCaller {
			callers++
		} else if hasMethods {
			t.Errorf("%s does not import go-redis, but has compiled its methods again", p.ImportPath)
		}
	}
	if callers == 0 {
		t.Errorf("no package has the method %s, so this test would notice nothing", someMethod)
	}
}

// Negative control: the SDK's cache has its client in an unexported field.
func TestBoundary_HiddenFieldIsFound(t *testing.T) {
	t.Parallel()
	ways := waysToGoRedis(importAll(t, "client/redisquiesce")[0])
	if !slices.ContainsFunc(ways, func(way string) bool { return strings.HasPrefix(way, "redisquiesce.Cache > ") }) {
		t.Errorf("got %q, want a way from redisquiesce.Cache", ways)
	}
}

// importAll reads what the compiler knows of some packages when it compiles their importers.
func importAll(t *testing.T, names ...string) (packages []*types.Package) {
	t.Helper()
	arguments := []string{"-export", "-deps"}
	for _, name := range names {
		arguments = append(arguments, module+name)
	}
	exports := map[string]string{}
	for _, p := range goListIn(t, ".", "", arguments...) {
		exports[p.ImportPath] = p.Export
	}

	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for _, name := range names {
		p, err := compiled.Import(module + name)
		if err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
	return packages
}

// waysToGoRedis returns one way for each exported name of a package from which a type of go-redis can be reached.
func waysToGoRedis(p *types.Package) (ways []string) {
	for _, name := range p.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}
		if way := wayToGoRedis(p.Scope().Lookup(name).Type(), map[types.Type]bool{}); way != "" {
			ways = append(ways, p.Name()+"."+name+" > "+way)
		}
	}
	return ways
}

// wayToGoRedis returns the fields, methods and parameters that lead from a type to one of go-redis, or "".
func wayToGoRedis(from types.Type, seen map[types.Type]bool) string {
	from = types.Unalias(from)
	if seen[from] {
		return ""
	}
	seen[from] = true

	if named, isNamed := from.(*types.Named); isNamed && named.Obj().Pkg() != nil && strings.HasPrefix(named.Obj().Pkg().Path(), goRedis) {
		return named.Obj().Pkg().Name() + "." + named.Obj().Name()
	}
	for _, next := range stepsFrom(from) {
		if way := wayToGoRedis(next.to, seen); way != "" {
			return strings.TrimPrefix(next.name+" > "+way, " > ")
		}
	}
	return ""
}

// typeStep leads from a type to one of its parts. An element or an underlying type has no name.
type typeStep struct {
	name string
	to   types.Type
}

func stepsFrom(from types.Type) (steps []typeStep) {
	add := func(part types.Object) { steps = append(steps, typeStep{part.Name(), part.Type()}) }

	switch from := from.(type) {
	case *types.Named:
		steps = append(steps, typeStep{to: from.Underlying()})
		for method := range from.Methods() {
			add(method)
		}
	case *types.Interface:
		for method := range from.Methods() {
			add(method)
		}
	case *types.Struct:
		for field := range from.Fields() {
			add(field)
		}
	case *types.Signature:
		steps = append(steps, typeStep{to: from.Params()}, typeStep{to: from.Results()})
	case *types.Tuple:
		for variable := range from.Variables() {
			add(variable)
		}
	case *types.Map:
		steps = append(steps, typeStep{to: from.Key()}, typeStep{to: from.Elem()})
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		steps = append(steps, typeStep{to: from.Elem()})
	}
	return steps
}
