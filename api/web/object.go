package web

import (
	"bytes"
	"encoding/json"
	"strings"
)

// ParseObject calls field for each member of body, which must be one JSON object. The values alias body. Errors call the body what.
//
// Every line of a batch comes through here. So encoding/json only checks the syntax: its Decoder takes five times as long to find the members.
func ParseObject(what string, body []byte, field func(name string, value json.RawMessage) *Problem) *Problem {
	body = bytes.TrimPrefix(body, []byte("\ufeff")) // some editors begin files with a byte-order mark
	rest := bytes.TrimSpace(body)
	if !json.Valid(rest) || rest[0] != '{' {
		return BadRequest(what + " is no JSON object: " + whyNoObject(rest))
	}
	for rest = skipSeparators(rest[1:]); rest[0] != '}'; {
		var quoted, value []byte
		quoted, rest = cutValue(rest)
		value, rest = cutValue(rest)
		name, _ := ParseString(quoted) // valid JSON has only strings as names
		if p := field(name, value); p != nil {
			return p
		}
	}
	return nil
}

// ParseString returns the text of a value that ParseObject has passed on. ok is false if the value is no string.
func ParseString(value json.RawMessage) (s string, ok bool) {
	if value[0] != '"' {
		return "", false
	}
	if bytes.IndexByte(value, '\\') < 0 {
		return string(value[1 : len(value)-1]), true
	}
	var unescaped string // not s, which would then be allocated for every call
	err := json.Unmarshal(value, &unescaped)
	return unescaped, err == nil
}

// whyNoObject names the first fault of a body that is not one JSON object.
func whyNoObject(body []byte) string {
	if len(body) > 0 && body[0] != '{' {
		return "it does not begin with a brace"
	}
	if err := json.NewDecoder(bytes.NewReader(body)).Decode(new(json.RawMessage)); err != nil {
		return err.Error()
	}
	return "more follows it"
}

// separators are the bytes between the names and values of an object.
const separators = ",: \t\r\n"

func skipSeparators(b []byte) []byte {
	for strings.IndexByte(separators, b[0]) >= 0 {
		b = b[1:]
	}
	return b
}

// cutValue splits the rest of a valid object behind its first name or value.
func cutValue(b []byte) (value, rest []byte) {
	for i, depth := 0, 0; ; i++ {
		switch c := b[i]; {
		case c == '"':
			for i++; b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c == '}' || strings.IndexByte(separators, c) >= 0):
			return b[:i], skipSeparators(b[i:])
		case c == '}' || c == ']':
			depth--
		}
	}
}
