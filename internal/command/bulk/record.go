package bulk

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Bounds of a record. Nodes have lower ones, which they name in their refusals.
const (
	maxValue    = 8 << 20 // the highest --max-value
	maxField    = 8 << 10 // bytes of a key, or of a field that describes a value
	maxSiblings = 1000
)

var (
	// describing are the fields that are read beside the key and the value.
	describing = []string{"key_encoding", "encoding", "content_type", "content_encoding", "expires", "siblings", "modified", "deleted"}
	// ofTheWrite are fields of a listing that mean nothing to another write.
	ofTheWrite = []string{"context", "etag", "dot", "sibling_count", "node", "acks"}
)

// fields are the members of a JSON object that an import reads.
type fields map[string][]byte

// fields picks the members out of a valid JSON object. Of other members that hold something, it leaves a note.
func (s *source) fields(object []byte, valueField string) (fields, error) {
	const mostNotes = 20 // the input may have any number of names
	f := make(fields, 4)
	for name, item := range members(object) {
		if field := s.cased[name]; field != "" && describes(field, item) {
			name = field
		} else if field != "" && !s.Raw {
			s.note(name, "%q is not stored where it holds %s; cells that make sense as %q have that meaning", name, shorten(item), field)
		}
		switch {
		case s.Raw && name != s.KeyField && name != "key_encoding":
		case name == s.KeyField || name == valueField || slices.Contains(describing, name):
			if f[name] != nil {
				return nil, fmt.Errorf("field %q is there twice", name)
			}
			f[name] = item
		case strings.HasPrefix(s.KeyField, name+".") || strings.HasPrefix(valueField, name+"."):
		case len(s.noted) >= mostNotes:
		case !s.noted[name] && !slices.Contains(ofTheWrite, name) && string(item) != `""` && string(item) != "null":
			s.note(shorten(name), "%q is not stored; --raw stores whole records", shorten(name))
		}
	}
	for _, path := range []string{s.KeyField, valueField} {
		if f[path] == nil && strings.Contains(path, ".") {
			f[path] = lookUp(object, path)
		}
	}
	if f[s.KeyField] == nil {
		f[s.KeyField] = lookUpOtherType(object, s.KeyField)
	}
	f.assume("key_encoding", s.KeyEncoding)
	f.assume("encoding", s.Encoding)
	return f, nil
}

// describes reports whether a cell makes sense as a describing field. A column Expires or Encoding may also be the user's own.
func describes(field string, cell []byte) bool {
	f := fields{field: cell}
	switch text, err := f.text(field); {
	case err != nil:
		return false
	case text == "":
		return true
	case field == "expires":
		return f.describe(&Value{}) == nil
	case field == "content_type":
		media, _, err := mime.ParseMediaType(text)
		return err == nil && strings.Contains(media, "/")
	case field == "content_encoding":
		return slices.Contains([]string{"gzip", "deflate", "br", "zstd", "compress"}, text)
	default:
		return text == "base64" || text == "utf-8"
	}
}

// assume gives an optional field a text, if it has none.
func (f fields) assume(name, text string) {
	if given, err := f.text(name); text != "" && given == "" && err == nil {
		f[name] = appendString(nil, []byte(text))
	}
}

// adaptToStore handles the records of etcd and Consul, which it recognises by their other fields.
func (s *source) adaptToStore(object []byte, f fields) {
	if s.Raw || s.ValueField != "value" && s.ValueField != "Value" || !s.noted["mod_revision"] && !s.noted["flags"] && !s.noted["Flags"] {
		return
	}
	etcd := s.noted["mod_revision"] && s.ValueField == "value"
	if etcd && f["value"] == nil && lookUp(object, "create_revision") != nil { // etcd leaves an empty value out
		f["value"] = []byte(`""`)
	}
	text, isString, _ := scalarText(f[s.ValueField])
	if !isString || s.noted["base64"] || f["encoding"] != nil && (!etcd || f["key_encoding"] != nil) {
		return
	}
	switch _, err := base64.StdEncoding.AppendDecode(nil, text); {
	case err == nil && etcd:
		s.note("base64", "etcd exports keys and values in base64; to decode them, give --key-encoding base64 --encoding base64")
	case err == nil:
		s.note("base64", "Consul exports values in base64; to decode them, give --encoding base64")
	}
}

// parse returns the key and the values of a record. They may share memory with text. After an error, the key is set if it was read.
func (s *source) parse(text []byte) (r Record, err error) {
	if !json.Valid(text) {
		return r, fmt.Errorf("no JSON object: %w", json.Unmarshal(text, new(json.RawMessage)))
	}
	object := bytes.TrimSpace(text)
	if object[0] != '{' {
		return r, fmt.Errorf("no JSON object, but %q", shorten(text))
	}
	f, err := s.fields(object, s.ValueField)
	if err != nil {
		return r, err
	}
	if f[s.KeyField] == nil {
		return r, fmt.Errorf("field %q holds no key%s", s.KeyField, s.findKey(object))
	}
	s.noteKey(f[s.KeyField])
	if r.Key, err = f.key(s.KeyField); err != nil {
		return r, err
	}
	s.adaptToStore(object, f)
	switch {
	case s.Raw && !utf8.Valid(text):
		err = notUTF8(text)
	case s.Raw:
		r.Values = []Value{{Bytes: text, ContentType: "application/json"}}
	case f["siblings"] != nil && f[s.ValueField] == nil:
		r.Values, err = s.siblings(f["siblings"])
	default:
		r.Values = make([]Value, 1)
		r.Values[0], err = f.value(s.ValueField)
	}
	for _, v := range r.Values {
		if len(v.Bytes) > maxValue {
			return r, fmt.Errorf("the value has %d bytes; no node takes more than %d", len(v.Bytes), maxValue)
		}
	}
	return r, err
}

func (f fields) key(name string) (string, error) {
	key, isString, err := scalarText(f[name])
	if err != nil {
		return "", fmt.Errorf("field %q: %w", name, err)
	}
	if !isString && string(key) == "null" {
		key = nil
	}
	switch key, _, err = f.decode(name, key, "key_encoding"); {
	case err != nil:
		return "", err
	case len(key) == 0:
		return "", fmt.Errorf("field %q holds no key", name)
	case len(key) > maxField:
		return "", fmt.Errorf("field %q has %d bytes, too many for a key", name, len(key))
	}
	return string(key), nil
}

// siblings reads a list of values, and returns the live ones with the newest last.
func (s *source) siblings(list []byte) ([]Value, error) {
	type sibling struct {
		Value
		modified time.Time
	}
	var live []sibling
	n := 0
	for item := range items(list) {
		if n++; n > maxSiblings || list[0] != '[' || item[0] != '{' {
			return nil, fmt.Errorf(`field "siblings" must be a list of at most %d objects`, maxSiblings)
		}
		f, err := s.fields(item, "value")
		if err == nil && string(f["deleted"]) != "true" {
			var v sibling
			modified, _ := f.text("modified")
			v.modified, _ = time.Parse(time.RFC3339Nano, modified) // only for the order
			v.Value, err = f.value("value")
			live = append(live, v)
		}
		if err != nil {
			return nil, fmt.Errorf("sibling %d: %w", n, err)
		}
	}
	if n == 0 {
		return nil, errors.New(`field "siblings" holds no value`)
	}
	slices.SortStableFunc(live, func(x, y sibling) int { return x.modified.Compare(y.modified) })
	values := make([]Value, len(live))
	for i, v := range live {
		values[i] = v.Value
	}
	return values, nil
}

// value reads a value and the optional fields that describe it.
func (f fields) value(name string) (v Value, err error) {
	raw := f[name]
	if raw == nil {
		return v, fmt.Errorf("field %q is missing", name)
	}
	text, isString, err := scalarText(raw)
	if err != nil {
		return v, fmt.Errorf("field %q: %w", name, err)
	}
	if encoding, _ := f.text("encoding"); encoding == "base64" && string(raw) == "null" { // Go writes no bytes so
		text = nil
	}
	var binary bool
	switch v.Bytes, binary, err = f.decode(name, text, "encoding"); {
	case err != nil:
		return v, err
	case binary:
		v.ContentType = "application/octet-stream"
	case isString:
		v.ContentType = "text/plain; charset=utf-8"
	default:
		v.ContentType = "application/json"
	}
	err = f.describe(&v)
	return v, err
}

// describe applies the optional fields content_type, content_encoding and expires. If expires is there and empty, the value
// never expires.
func (f fields) describe(v *Value) error {
	given, err := f.text("content_type")
	if err != nil {
		return err
	}
	if given != "" {
		v.ContentType = given
	}
	if v.ContentEncoding, err = f.text("content_encoding"); err != nil {
		return err
	}
	expires, err := f.text("expires")
	if expires = strings.TrimSpace(expires); err != nil || expires == "" {
		v.NoTTL = f["expires"] != nil
		return err
	}
	for _, zone := range []string{"Z07:00", "Z0700", "Z07"} { // databases write a blank for the T, and shorter offsets
		if v.Expires, err = time.Parse("2006-01-02T15:04:05"+zone, strings.Replace(expires, " ", "T", 1)); err == nil {
			return nil
		}
	}
	return fmt.Errorf("field \"expires\": %q is no time such as 2026-12-21T10:40:12Z", shorten(expires))
}

// decode returns the bytes of the field name, whose encoding is in the field encodingField.
func (f fields) decode(name string, text []byte, encodingField string) (b []byte, binary bool, err error) {
	switch encoding, err := f.text(encodingField); {
	case err != nil:
		return nil, false, err
	case encoding == "" || encoding == "utf-8":
		return text, false, nil
	case encoding != "base64":
		return nil, false, fmt.Errorf("%s %q is unknown; use utf-8 or base64", encodingField, shorten(encoding))
	}
	if b, err = base64.StdEncoding.AppendDecode(nil, unguard(bytes.TrimSpace(text))); err != nil {
		return nil, false, fmt.Errorf("field %q is not base64: %w", name, err)
	}
	return b, true, nil
}

// text returns an optional field, or "" if it is absent or null.
func (f fields) text(name string) (string, error) {
	raw := f[name]
	if string(raw) == "null" {
		return "", nil
	}
	text, _, err := scalarText(raw)
	if err != nil || len(text) > maxField {
		return "", fmt.Errorf("field %q is no short text", name)
	}
	return string(text), nil
}
