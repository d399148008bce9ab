package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// maxFile bounds a settings file, in bytes.
const maxFile = 1 << 20

// Entry is one setting of a file.
type Entry struct {
	Text  string // as a flag would give it; a list has commas
	Where string // file:line
}

// LoadFile reads a YAML settings file, whose keys are flag names without the leading dashes. All documents of the file count. An unknown
// or repeated key, or a value of the wrong shape, is an error that names file and line. No error contains a value.
func LoadFile(path string) (map[string]Entry, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, AboutAccess(err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxFile {
		return nil, fmt.Errorf("%s is larger than %s; give a YAML file with settings", path, Size(maxFile))
	}
	return parseFile(path, text)
}

func parseFile(path string, text []byte) (map[string]Entry, error) {
	text = bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n")) // files that were put together keep their byte-order marks
	out := map[string]Entry{}
	for documents := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		switch err := documents.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, syntaxError(path, text, err)
		}
		for _, root := range doc.Content {
			if err := addSettings(out, path, root); err != nil {
				return nil, err
			}
		}
	}
}

var (
	yamlLine     = regexp.MustCompile(`^line (\d+): `)
	unknownAlias = regexp.MustCompile(`unknown anchor '(.*)' referenced`)
)

// syntaxError adds the line where the parser names none, and leaves out the name of an alias, which may be a secret.
func syntaxError(path string, text []byte, err error) error {
	lineOf := func(is func(line []byte) bool) int {
		return 1 + max(0, slices.IndexFunc(bytes.Split(text, []byte("\n")), is))
	}
	cause := strings.TrimPrefix(strings.Join(strings.Fields(err.Error()), " "), "yaml: ")
	if m := unknownAlias.FindStringSubmatch(cause); m != nil {
		line := lineOf(func(l []byte) bool { return bytes.Contains(l, []byte("*"+m[1])) })
		return fmt.Errorf("%s:%d: a value that begins with * is an alias in YAML; put it in quotes", path, line)
	}
	if strings.Contains(cause, "UTF-8") || strings.Contains(cause, "control characters") {
		line := lineOf(func(l []byte) bool {
			return !utf8.Valid(l) || bytes.ContainsFunc(l, func(r rune) bool { return r < ' ' && r != '\t' && r != '\r' })
		})
		return fmt.Errorf("%s:%d: %s; save the file as plain text in UTF-8", path, line, cause)
	}
	if hasNoBreakSpace := func(l []byte) bool { return bytes.Contains(l, []byte(":\u00a0")) }; hasNoBreakSpace(text) {
		return fmt.Errorf("%s:%d: a no-break space follows the colon; type a plain space", path, lineOf(hasNoBreakSpace))
	}
	line := "1"
	if m := yamlLine.FindStringSubmatch(cause); m != nil {
		line, cause = m[1], cause[len(m[0]):]
	}
	return fmt.Errorf(`%s:%s: at or after this line: %s; write "flag-name: value" without tabs or indentation, and quote a value with special characters`, path, line, cause)
}

func addSettings(out map[string]Entry, path string, root *yaml.Node) error {
	if root.Tag == "!!null" { // a document with comments at most
		return nil
	}
	if root.Kind != yaml.MappingNode {
		return fmt.Errorf("%s:%d: expected lines of the form \"flag-name: value\"", path, root.Line)
	}
	known := fields()
	for i := 0; i+1 < len(root.Content); i += 2 {
		key, value := root.Content[i], root.Content[i+1]
		where := fmt.Sprintf("%s:%d", path, key.Line)
		field, ok := known[key.Value]
		if !ok {
			return fmt.Errorf("%s: %w", where, unknownSetting(key.Value))
		}
		if first, twice := out[key.Value]; twice {
			return fmt.Errorf("%s: setting %q is given twice, first at %s; remove one", where, key.Value, first.Where)
		}
		text, err := valueText(value, field.Type.Kind() == reflect.Slice)
		if err != nil {
			return fmt.Errorf("%s: setting %q: %w", where, key.Value, err)
		}
		out[key.Value] = Entry{text, where}
	}
	return nil
}

func unknownSetting(key string) error {
	if at := strings.IndexAny(key, ":="); at >= 0 { // the rest is a value
		return fmt.Errorf("expected a colon and a space after %q", key[:at])
	}
	known := fields()
	meant := strings.TrimPrefix(strings.Trim(strings.ToLower(strings.ReplaceAll(key, "_", "-")), "-\u00a0"), "dunlin-")
	if _, ok := known[meant]; ok {
		return fmt.Errorf("unknown setting %q; write %s", key, meant)
	}
	return fmt.Errorf("unknown setting %q; use one of %s", key, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
}

// valueText returns a value as a flag would give it. list says whether the setting takes several values.
func valueText(n *yaml.Node, list bool) (string, error) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if n.Kind != yaml.SequenceNode {
		return scalar(n)
	}
	if !list && len(n.Content) != 1 {
		return "", errors.New("takes one value, not a list; put a value that begins with [ in quotes")
	}
	parts := make([]string, len(n.Content))
	for i, item := range n.Content {
		var err error
		if parts[i], err = scalar(item); err != nil {
			return "", fmt.Errorf("a list may only hold plain values: %w", err)
		}
	}
	return strings.Join(parts, ","), nil
}

func scalar(n *yaml.Node) (string, error) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	switch {
	case n.Kind != yaml.ScalarNode:
		return "", errors.New("expected a plain value; put a value that begins with { or [ in quotes")
	case n.Tag == "!!null":
		return "", errors.New("has no value (YAML reads ~, null and a value that begins with # or & as none); remove the line, or put the value in quotes")
	case n.Style&yaml.TaggedStyle != 0 && (!strings.HasPrefix(n.Tag, "!!") || n.Tag == "!!binary" || n.Value == ""):
		return "", errors.New("a value that begins with ! is a tag in YAML, and Dunlin knows no tags; write the value itself, in quotes")
	}
	return n.Value, nil
}
