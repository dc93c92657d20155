package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// functionLink matches a link whose text is a function or a method, such as [`State.Apply`](../fsm/state.go).
var functionLink = regexp.MustCompile("\\[`([\\w.]+)`\\]\\(\\.\\./([\\w/]+\\.go)\\)")

func TestDocs_FivePathsNameFunctionsThatExist(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(docText(t, "contributing/internals.md"), "\n## Five paths\n")
	section, _, _ = strings.Cut(section, "\n## ")
	paths := strings.Split(section, "\n### ")[1:]
	if len(paths) != 5 {
		t.Fatalf("got %d paths in contributing/internals.md, want 5", len(paths))
	}

	for _, path := range paths {
		title, _, _ := strings.Cut(path, "\n")
		links := functionLink.FindAllStringSubmatch(path, -1)
		if len(links) == 0 || len(links) != strings.Count(path, ".go)") {
			t.Errorf("%s: got %d functions in %d links to Go files, want one in each", title, len(links), strings.Count(path, ".go)"))
		}

		for _, link := range links {
			name, file := link[1], link[2]
			if !slices.Contains(declaredFunctions(t, file), name) {
				t.Errorf("%s: %s does not declare %s", title, file, name)
			}
		}
	}
}

// declaredFunctions returns the names of the functions in a file of the repository. A method has the form Type.method.
func declaredFunctions(t *testing.T, path string) (names []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, docText(t, path), parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}

	for _, declaration := range file.Decls {
		function, isFunction := declaration.(*ast.FuncDecl)
		if !isFunction {
			continue
		}

		name := function.Name.Name
		if function.Recv != nil {
			name = receiverTypeName(function.Recv.List[0].Type) + "." + name
		}
		names = append(names, name)
	}
	return names
}

// receiverTypeName returns the name of a receiver's type, without a star or type parameters.
func receiverTypeName(receiver ast.Expr) string {
	for node := range ast.Preorder(receiver) {
		if identifier, isName := node.(*ast.Ident); isName {
			return identifier.Name
		}
	}
	return ""
}
