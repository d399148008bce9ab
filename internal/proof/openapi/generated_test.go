package openapi

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/oapi-codegen/oapi-codegen/v2/pkg/codegen"
	_ "github.com/oapi-codegen/runtime" // keeps in go.mod what the generated client imports
)

// The program in testdata uses a client that oapi-codegen generates from a node's document.
func TestAGeneratedClientWritesAndReads(t *testing.T) {
	nodes := startCluster(t, 1, "--n", "1")
	token := nodes.admin()
	client, err := codegen.Generate(loadDocument(t, nodes.url(1)), codegen.Configuration{
		PackageName: "main", Generate: codegen.GenerateOptions{Models: true, Client: true},
	}.UpdateDefaults())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	files := map[string][]byte{"client.go": []byte(client)}
	for _, name := range []string{"go.mod", "go.sum", "testdata/main.go"} {
		if files[filepath.Base(name)], err = os.ReadFile(name); err != nil {
			t.Fatal(err)
		}
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.Command("go", "run", "-C", dir, "-gcflags=-N -l", ".", nodes.url(1), token).CombinedOutput() // optimizing takes long
	const want = `"alice": 404, then "plum", then "pear"
"a/b c": 404, then "plum", then "pear"
"../é?#%+;": 404, then "plum", then "pear"
keys: ["../é?#%+;" "a/b c" "alice"]
siblings: 2
JSON: [1, 2]
counter: 5
error: 400 w
members: n1
`
	if err != nil || string(out) != want {
		t.Errorf("%v\n%s\nwant:\n%s", err, out, want)
	}
}
