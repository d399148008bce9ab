package web

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestParseObjectNamesTheFault(t *testing.T) {
	for body, want := range map[string]string{
		"": "EOF", `{"a":1`: "unexpected EOF", `[1]`: "begin with a brace", `a=1`: "begin with a brace", `{} {}`: "more follows it", `{a:1}`: "invalid character 'a'",
	} {
		p := ParseObject("the body", []byte(body), func(string, json.RawMessage) *Problem { return nil })
		if p == nil || !strings.Contains(p.Detail, want) {
			t.Errorf("%q: %v, want %q", body, p, want)
		}
	}
}

// ParseObject accepts the objects that encoding/json accepts, and finds the same members.
func FuzzParseObject(f *testing.F) {
	for _, seed := range []string{
		`{}`, " {\n} ", `null`, `{"a":1}`, `{ "a" : -1.5e3 , "b":true,"c":null }`, `{"a\"\\":"\\","\u0062":"}\"{,:"}`, `{"a":[{"b":"]"},[ ]],"c":{"d":{}}}`, `{"a":1,}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		got := map[string]json.RawMessage{}
		p := ParseObject("the body", body, func(name string, value json.RawMessage) *Problem {
			got[name] = value
			var want any
			_ = json.Unmarshal(value, &want) // a number out of range is no string either
			text, isText := want.(string)
			if s, ok := ParseString(value); ok != isText || s != text && utf8.Valid(value) {
				t.Errorf("ParseString(%s) = %q, %v", value, s, ok)
			}
			return nil
		})
		var want map[string]json.RawMessage
		err := json.Unmarshal(bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff"))), &want)
		if (p == nil) != (err == nil && want != nil) {
			t.Fatalf("%q: %v, but encoding/json says %v", body, p, err)
		}
		if p == nil && utf8.Valid(body) && !reflect.DeepEqual(got, want) {
			t.Errorf("%q: members %q, want %q", body, got, want)
		}
	})
}
