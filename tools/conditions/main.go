// Command conditions reports each condition in the given Go files that mixes && and || without parentheses.
//
// The compiler knows that a && b || c means (a && b) || c, but a reader has to stop and work it out. Neither vet nor staticcheck
// has such a check. scripts/lint.sh runs it on the product's files.
//
// The exit code is 1 if it has found such a condition, and 2 if it cannot parse a file.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
)

const (
	exitFound      = 1
	exitUnreadable = 2
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(paths []string, stdout, stderr io.Writer) int {
	code := 0
	files := token.NewFileSet()
	for _, path := range paths {
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			fmt.Fprintln(stderr, err)
			return exitUnreadable
		}

		for _, position := range mixedConditions(file) {
			fmt.Fprintf(stdout, "%s: this condition mixes && and ||; give its parts names, or add parentheses\n", files.Position(position))
			code = exitFound
		}
	}
	return code
}

// mixedConditions returns the position of each && that is an operand of || without parentheses. The reverse cannot occur, because &&
// binds more tightly.
func mixedConditions(file *ast.File) []token.Pos {
	var positions []token.Pos
	for node := range ast.Preorder(file) {
		or, ok := node.(*ast.BinaryExpr)
		if !ok || or.Op != token.LOR {
			continue
		}

		for _, operand := range []ast.Expr{or.X, or.Y} {
			if and, ok := operand.(*ast.BinaryExpr); ok && and.Op == token.LAND {
				positions = append(positions, and.OpPos)
			}
		}
	}
	return positions
}
