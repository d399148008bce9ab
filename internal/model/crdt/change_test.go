package crdt

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func parseAs(form string, body []byte) (Change, error) {
	switch form {
	case "add":
		return ParseAdd(string(body))
	case "change":
		return ParseSetChange(body)
	case "patch":
		return ParsePatch(body)
	}
	return ParseValue(Type(form), body)
}

func nested(levels int) string {
	return strings.Repeat(`{"a":`, levels) + "1" + strings.Repeat("}", levels)
}

func TestBadInputIsRefusedWithItsCause(t *testing.T) {
	var fields []string
	for i := range 100 {
		fields = append(fields, fmt.Sprintf(`"%d":1`, i))
	}
	longName := `{"` + strings.Repeat("n", 50_000) + `":{` + strings.Join(fields, ",") + `}}`
	for _, c := range []struct {
		form, body string
		want       error
		cause      string
	}{
		{"add", "", ErrMalformed, "whole number"},
		{"add", "1.5", ErrMalformed, `"1.5"`},
		{"add", "9007199254740992", ErrOverflow, "9007199254740991"},
		{"add", "-9223372036854775808", ErrOverflow, "9007199254740991"},
		{"counter", "99999999999999999999999", ErrOverflow, "not within"},
		{"counter", `"5"`, ErrMalformed, "whole number"},
		{"change", `["a"]`, ErrMalformed, "not an array"},
		{"change", `{}`, ErrMalformed, "at least one"},
		{"change", `{"ad":["a"]}`, ErrMalformed, `no field "ad"`},
		{"change", `{"add":"a"}`, ErrMalformed, `"add" must be an array of strings, not a string`},
		{"change", `{"remove":["a",7]}`, ErrMalformed, `element 2 of "remove" is a number`},
		{"change", `{"add":["a"],"add":["b"]}`, ErrMalformed, `"add" twice`},
		{"set", `{"add":["a"]}`, ErrMalformed, "not an object"},
		{"set", `["` + strings.Repeat("x", maxChangeBytes) + `"]`, ErrTooLarge, "256 KiB"},
		{"patch", " \n", ErrMalformed, "empty"},
		{"patch", `null`, ErrMalformed, "not null"},
		{"patch", `{"a":1`, ErrMalformed, "ends too early"},
		{"patch", `{"a":1,}`, ErrMalformed, "near byte 8"},
		{"patch", `{'a':1}`, ErrMalformed, "near byte 2"},
		{"patch", `{"a":1}{"b":2}`, ErrMalformed, "ends at byte 7"},
		{"patch", "{\"caf\xe9\":1}", ErrMalformed, "not UTF-8"},
		{"patch", `{"a":"\ud83d!"}`, ErrMalformed, `\ud83d is half`},
		{"patch", nested(MaxDepth + 1), ErrTooLarge, "32 levels"},
		{"document", `{"a":` + strings.Repeat("[", 1<<20), ErrTooLarge, "32 levels"},
		{"document", longName, ErrTooLarge, "256 KiB"},
	} {
		if _, err := parseAs(c.form, []byte(c.body)); !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.cause) {
			t.Errorf("%s %.40q: got %v, want %v with %q", c.form, c.body, err, c.want, c.cause)
		}
	}
}

func TestEqualRequestsHaveEqualBytes(t *testing.T) {
	for _, c := range []struct {
		form, a, b string
		equal      bool
	}{
		{"add", "5", " 5", true},
		{"add", "5", "-5", false},
		{"change", `{"add":["b","a","a"],"remove":["a"]}`, `{"remove":null, "add":["a","b"]}`, true},
		{"change", `{"add":["a"]}`, `{"remove":["a"]}`, false},
		{"patch", `{"a":1,"b":{"c":null}}`, `{ "b": {"c": null}, "\u0061": 1 }`, true},
		{"patch", `{"a":1}`, `{"a":1.0}`, false},
		{"patch", nested(MaxDepth), nested(MaxDepth - 1), false},
	} {
		a, b := must(parseAs(c.form, []byte(c.a))), must(parseAs(c.form, []byte(c.b)))
		if bytes.Equal(a.Encode(), b.Encode()) != c.equal {
			t.Errorf("%s and %s: equal is not %v", c.a, c.b, c.equal)
		}
	}
}

// FuzzParse checks that an accepted text is JSON, survives the way to another node, and shows as JSON that a PUT takes back.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"-7", `["b","\u0000"]`, `{"add":["a"],"remove":["b"]}`, `{"a":{"b":[1.0,{"c":null}],"":"\ud83d\ude00"},"d":null}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, form := range []string{"add", "change", "patch", "counter", "set", "document"} {
			c, err := parseAs(form, body)
			if err != nil {
				if !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrTooLarge) && !errors.Is(err, ErrOverflow) {
					t.Fatalf("%s: %v", form, err)
				}
				continue
			}
			if c.typ != Counter && !json.Valid(bytes.TrimSpace(bytes.TrimPrefix(body, byteOrderMark))) {
				t.Fatalf("%s: accepted", form)
			}
			r := newReplica(1)
			if _, err := r.apply(Write{Change: must(DecodeChange(c.Encode()))}); errors.Is(err, ErrTooLarge) {
				continue
			}
			first := shown(r.Object, now)
			r.must(t, put(c.typ, first))
			r.expect(t, first)
		}
	})
}
