package house

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"strings"
	"testing"
)

// A warning or error in the log reads "the thing and its effect; what to do".
func TestWarningsSayWhatToDo(t *testing.T) {
	checked := 0
	for _, s := range sources(t) {
		if s.test() || strings.HasPrefix(s.pkg, "internal/proof") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), s.file, s.text, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(f) {
			if text := warningOf(node); text != "" {
				checked++
				if !strings.Contains(text, "; ") {
					t.Errorf("%s: the log message %q needs a semicolon, and then what the operator should do", s.file, text)
				}
			}
		}
	}
	if checked < 80 {
		t.Errorf("found only %d messages", checked)
	}
}

// warningOf returns the constant text of a call that logs a warning or an error, or "".
func warningOf(node ast.Node) string {
	call, ok := node.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 {
		return ""
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || method.Sel.Name != "Warn" && method.Sel.Name != "warn" && method.Sel.Name != "Error" {
		return ""
	}
	return constantText(call.Args[0])
}

// constantText returns the string literals of a concatenation.
func constantText(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		return constantText(e.X) + constantText(e.Y)
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value) // "" for a number
		return text
	}
	return ""
}
