package releases

import (
	"bytes"
	"cmp"
	"encoding/json"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// Go names are recorded as text, because the compiler's export data, which apidiff stores, is readable by only a few
// versions of Go.

const module = "github.com/quiescehq/quiesce/"

// promised matches the packages that applications and their tests import. The server's Go names may change with any release.
var promised = regexp.MustCompile(`^(client|quiescetest)(/|$)`)

const configPackage = "internal/node/config"

// addGo adds the exported names of those packages, and the node's settings.
func (s surface) addGo(t *testing.T, sources string) {
	for _, packages := range []map[string]*types.Package{
		compiled(t, sources, "./"+configPackage, "./quiescetest/...", "./client/..."),
		typeChecked(t, sources, "client/grpcquiesce"),
	} {
		for path, p := range packages {
			if path == configPackage {
				s.addSettings("setting ", p.Scope().Lookup("Config").Type())
			}
			if p.Name() == "main" || !promised.MatchString(path) || strings.Contains(path+"/", "/internal/") {
				continue
			}
			for _, name := range p.Scope().Names() {
				if token.IsExported(name) {
					s.addName("go "+path+"."+name, p.Scope().Lookup(name))
				}
			}
		}
	}
}

// compiled returns some packages of the workspace by their folders.
func compiled(t *testing.T, sources string, patterns ...string) map[string]*types.Package {
	list := exec.CommandContext(t.Context(), "go", "list", "-buildvcs=false", "-export", "-f", "{{if .Export}}{{.ImportPath}} {{.Export}}{{end}}")
	list.Args = append(list.Args, patterns...)
	list.Dir, list.Stderr = sources, t.Output()
	out, err := list.Output()
	must(t, err)
	all := map[string]*types.Package{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		p, err := importer.ForCompiler(token.NewFileSet(), "gc", func(string) (io.ReadCloser, error) { return os.Open(file) }).Import(path)
		must(t, err)
		all[strings.TrimPrefix(path, module)] = p
	}
	return all
}

// typeChecked is compiled for a module outside the workspace, whose dependencies no other test has compiled. It reads only their
// declarations, which takes seconds instead of minutes.
func typeChecked(t *testing.T, sources, folder string) map[string]*types.Package {
	list := exec.CommandContext(t.Context(), "go", "list", "-buildvcs=false", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly", "./...")
	list.Dir, list.Stderr = filepath.Join(sources, folder), t.Output()
	list.Env = append(os.Environ(), "GOWORK=off", "CGO_ENABLED=0")
	out, err := list.Output()
	must(t, err)

	own, positions := map[string]*types.Package{}, token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for listed := json.NewDecoder(bytes.NewReader(out)); listed.More(); { // dependencies come first
		p := listedPackage{checked: checked}
		must(t, listed.Decode(&p))
		if checked[p.ImportPath] == nil {
			checked[p.ImportPath] = p.check(t, positions)
		}
		if !p.DepOnly {
			own[strings.TrimPrefix(p.ImportPath, module)] = checked[p.ImportPath]
		}
	}
	return own
}

// listedPackage is a package as go list prints it.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	DepOnly         bool

	checked map[string]*types.Package
}

func (p listedPackage) Import(path string) (*types.Package, error) {
	return p.checked[cmp.Or(p.ImportMap[path], path)], nil
}

func (p listedPackage) check(t *testing.T, positions *token.FileSet) *types.Package {
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		must(t, err)
		files = append(files, file)
	}

	config := types.Config{Importer: p, IgnoreFuncBodies: p.DepOnly}
	checked, err := config.Check(p.ImportPath, positions, files, nil)
	must(t, err)
	return checked
}

func (s surface) addName(name string, o types.Object) {
	if _, isType := o.(*types.TypeName); isType {
		s.addType(name, o.Type())
		return
	}
	if c, ok := o.(*types.Const); ok && c.Val().Kind() == constant.String { // numbers, such as limits, may rise
		s.add("%s: %s = %s", name, typeText(c.Type()), c.Val().ExactString())
		return
	}
	s.add("%s: %s", name, typeText(o.Type()))
}

func (s surface) addType(name string, t types.Type) {
	switch under := t.Underlying().(type) {
	case *types.Interface: // a new method breaks implementations, so all are in one line
		var methods []string
		for m := range under.Methods() {
			methods = append(methods, m.Name()+" "+typeText(m.Type()))
		}
		s.add("%s: interface{%s}", name, strings.Join(methods, "; "))
	case *types.Struct:
		s.add("%s: struct", name)
		if s.addFields(name, under) && types.Comparable(t) {
			s.add("%s: comparable", name)
		}
	default:
		s.add("%s: %s", name, typeText(under))
	}
	for m := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if m.Obj().Exported() {
			s.add("%s.%s: %s", name, m.Obj().Name(), typeText(m.Type()))
		}
	}
}

// addFields reports whether the struct has an exported field.
func (s surface) addFields(name string, of *types.Struct) (exported bool) {
	for f := range of.Fields() {
		if f.Exported() {
			s.add("%s.%s: %s", name, f.Name(), typeText(f.Type()))
			exported = true
		} else if promoted, ok := f.Type().Underlying().(*types.Struct); ok && f.Embedded() {
			s.addFields(name, promoted)
		}
	}
	return exported
}

// typeText leaves out the names of parameters, which callers do not depend on.
func typeText(t types.Type) string {
	f, ok := t.(*types.Signature)
	if !ok {
		return types.TypeString(t, (*types.Package).Name)
	}
	list := func(of *types.Tuple) string {
		var all []string
		for v := range of.Variables() {
			all = append(all, typeText(v.Type()))
		}
		return strings.Join(all, ", ")
	}
	params := list(f.Params())
	if f.Variadic() {
		params += "..."
	}
	return "func(" + params + ") (" + list(f.Results()) + ")"
}

func (s surface) addSettings(prefix string, t types.Type) {
	switch t := t.Underlying().(type) {
	case interface{ Elem() types.Type }:
		s.addSettings(prefix, t.Elem())
	case *types.Struct:
		for i := range t.NumFields() {
			switch name, option, _ := strings.Cut(reflect.StructTag(t.Tag(i)).Get("yaml"), ","); {
			case option == "inline":
				s.addSettings(prefix, t.Field(i).Type())
			case name != "" && name != "-":
				s[prefix+name] = true
				s.addSettings(prefix+name+".", t.Field(i).Type())
			}
		}
	}
}
