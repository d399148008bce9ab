package house

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"
)

// layerFiles maps each layer of internal/storage to the first word in the names of the layer's files.
var layerFiles = map[string]string{
	"engine": "engine", "partitionState": "partition", "reader": "read", "writer": "write",
	"garbageCollector": "gc", "recounter": "recount", "ownership": "ownership", "reaping": "reap", "hintStore": "hint",
	"Store": "store",
}

// belowLayers are the first words of the files that hold no layer.
var belowLayers = []string{"dir", "journal", "doc", "errors", "key", "metrics", "options", "prune", "turns"}

// storageFiles parses the package internal/storage without its tests, and returns the files by name.
func storageFiles(t *testing.T) map[string]*ast.File {
	t.Helper()
	files := map[string]*ast.File{}
	for _, s := range sources(t) {
		if s.pkg != "internal/storage" || s.test() {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), s.file, s.text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files[path.Base(s.file)] = f
	}
	if len(files) == 0 {
		t.Fatal("internal/storage has no files")
	}
	return files
}

func typeName(f *ast.Field) string { return strings.TrimPrefix(types.ExprString(f.Type), "*") }

// A layer's methods, and the helpers that hold the layer, stand in the layer's files. No helper holds the whole Store.
func TestStorageFilesBelongToOneLayer(t *testing.T) {
	known := slices.Clone(belowLayers)
	for _, word := range layerFiles {
		known = append(known, word)
	}
	for name, file := range storageFiles(t) {
		word, _, _ := strings.Cut(strings.TrimSuffix(name, ".go"), "_")
		if !slices.Contains(known, word) {
			t.Errorf("%s: the name begins with no layer; doc.go lists the layers", name)
		}
		checkPlace := func(what, layer string) {
			if want, ok := layerFiles[layer]; ok && want != word {
				t.Errorf("%s has %s %s, which belongs in %s*.go", name, what, layer, want)
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv != nil {
					checkPlace("a method of", typeName(n.Recv.List[0]))
				}
			case *ast.StructType:
				for _, field := range n.Fields.List {
					if typeName(field) == "Store" {
						t.Errorf("%s: a struct holds the whole Store; hold the lowest layer that the struct needs", name)
					} else if field.Names != nil { // a layer embeds the layer below
						checkPlace("a helper of", typeName(field))
					}
				}
			}
			return true
		})
	}
}

func TestStorageTypesHaveFewMethods(t *testing.T) {
	const limit = 60
	methods := map[string]int{}
	for _, file := range storageFiles(t) {
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil {
				methods[typeName(f.Recv.List[0])]++
			}
		}
	}
	for name, n := range methods {
		if n > limit {
			t.Errorf("storage.%s has %d methods, at most %d; give the new state a type of its own", name, n, limit)
		}
	}
	for layer := range layerFiles {
		if methods[layer] == 0 {
			t.Errorf("storage has no layer %s; correct layerFiles and doc.go", layer)
		}
	}
}
