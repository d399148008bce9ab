// Package openapi serves the description of the HTTP interface. Its source is the YAML files of this directory, which are written by
// hand. Each has the paths and components of one subject, and the document is their union. Anchors and << work within a file, and $ref
// across files.
//
// The package knows no routes. A test in package api compares the document with them, and internal/proof/openapi with real answers.
package openapi

import (
	"embed"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/dunlindb/dunlin/api/web"
)

//go:embed *.yaml
var sources embed.FS

// files are the sources in the order in which readers see them.
var files = []string{
	"document.yaml", "keys.yaml", "values.yaml", "buckets.yaml", "cluster.yaml", "changes.yaml", "healing.yaml", "users.yaml", "node.yaml",
}

// Serve answers with the document. Its server is the path at which the client reaches this node.
func Serve(w http.ResponseWriter, r *http.Request) *web.Problem {
	doc, err := document()
	if err != nil {
		return web.NewProblem(http.StatusInternalServerError, "internal", err.Error())
	}
	root := web.Link(r, "")
	if root == "" {
		root = "/"
	}
	servers := member{"servers", []object{{{"url", root}}}}
	return web.WriteJSON(w, http.StatusOK, append(slices.Clip(doc), servers))
}

// document returns the members of the document, each already encoded.
var document = sync.OnceValues(func() (doc object, err error) {
	for _, name := range files {
		if err := doc.addFile(name); err != nil {
			return nil, fmt.Errorf("api/openapi/%s: %w", name, err)
		}
	}
	for i := range doc {
		doc[i].value = json.RawMessage(web.EncodeJSON(doc[i].value))
	}
	return doc, nil
})

// object is a JSON object that keeps the order of its members. Generators take the first media type of a body as its default.
type object []member

type member struct {
	name  string
	value any
}

// MarshalJSON writes the members in their order.
func (o object) MarshalJSON() ([]byte, error) {
	out := []byte("{")
	for i, m := range o {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(append(out, web.EncodeJSON(m.name)...), ':')
		out = append(out, web.EncodeJSON(m.value)...)
	}
	return append(out, '}'), nil
}

func (o *object) addFile(name string) error {
	text, err := sources.ReadFile(name)
	if err != nil {
		return err
	}
	var root yaml.Node
	if err := yaml.Unmarshal(text, &root); err != nil {
		return err
	}
	return o.addMapping(root.Content[0])
}

// addMapping adds the entries of a mapping. Two mappings of one name are joined. Any other name may occur only once.
func (o *object) addMapping(n *yaml.Node) error {
	if n = resolved(n); n.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: a mapping is expected", n.Line)
	}
	for pair := range slices.Chunk(n.Content, 2) {
		if err := o.add(pair[0], pair[1]); err != nil {
			return err
		}
	}
	return nil
}

func (o *object) add(key, value *yaml.Node) error {
	if key.Value == "<<" {
		return o.addMapping(value)
	}
	i := slices.IndexFunc(*o, func(m member) bool { return m.name == key.Value })
	if i < 0 {
		v, err := convert(value)
		*o = append(*o, member{key.Value, v})
		return err
	}
	if inner, ok := (*o)[i].value.(*object); ok {
		return inner.addMapping(value)
	}
	return fmt.Errorf("line %d: %s is defined twice", key.Line, key.Value)
}

// convert returns a new value for a node, so that the uses of an anchor share nothing.
func convert(n *yaml.Node) (v any, err error) {
	switch n = resolved(n); n.Kind {
	case yaml.MappingNode:
		o := new(object)
		return o, o.addMapping(n)
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, item := range n.Content {
			if list[i], err = convert(item); err != nil {
				return nil, err
			}
		}
		return list, nil
	}
	err = n.Decode(&v)
	return v, err
}

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}
