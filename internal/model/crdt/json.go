package crdt

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

var byteOrderMark = []byte("\xef\xbb\xbf")

// parseJSON reads one value, with numbers as json.Number. It refuses what encoding/json would change silently: bytes that are not
// UTF-8, half a surrogate pair, and a name that one object has twice.
func parseJSON(text []byte) (any, error) {
	text = bytes.TrimPrefix(text, byteOrderMark)
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return nil, malformed("expected JSON, but the text is empty")
	case !utf8.Valid(text):
		return nil, malformed("the JSON is not UTF-8")
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	v, err := parseValue(d, 0)
	switch {
	case errors.Is(err, ErrMalformed), errors.Is(err, ErrTooLarge):
		return nil, err
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return nil, malformed("the JSON ends too early")
	case err != nil:
		return nil, malformed("invalid JSON near byte %d: %v", d.InputOffset()+1, err)
	}
	if end := d.InputOffset(); len(bytes.TrimSpace(text[end:])) > 0 {
		return nil, malformed("more text follows the JSON value, which ends at byte %d", end)
	}
	return v, checkSurrogates(text)
}

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}

// parseValue reads a value that is inside depth objects and arrays.
func parseValue(d *json.Decoder, depth int) (any, error) {
	token, err := d.Token()
	open, nested := token.(json.Delim)
	switch {
	case err != nil || !nested:
		return token, err
	case depth == MaxDepth:
		return nil, fmt.Errorf("%w: the JSON has more than %d levels", ErrTooLarge, MaxDepth)
	case open == '{':
		return parseFields(d, depth+1)
	}
	items := []any{}
	for d.More() {
		item, err := parseValue(d, depth+1)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	_, err = d.Token()
	return items, err
}

func parseFields(d *json.Decoder, depth int) (map[string]any, error) {
	fields := map[string]any{}
	for d.More() {
		token, err := d.Token()
		if err != nil {
			return nil, err
		}
		name, _ := token.(string) // the decoder allows nothing else here
		if _, twice := fields[name]; twice {
			return nil, malformed("an object has the field %.64q twice", name)
		}
		if fields[name], err = parseValue(d, depth); err != nil {
			return nil, err
		}
	}
	_, err := d.Token()
	return fields, err
}

// checkSurrogates refuses an escape in valid JSON that is half of a UTF-16 pair.
func checkSurrogates(text []byte) error {
	const escapeLen = len(`\u0000`)
	unit := func(b []byte) rune {
		if !bytes.HasPrefix(b, []byte(`\u`)) {
			return 0
		}
		n, _ := strconv.ParseUint(string(b[2:escapeLen]), 16, 16)
		return rune(n)
	}
	for {
		i := bytes.IndexByte(text, '\\')
		if i < 0 {
			return nil
		}
		switch text = text[i:]; {
		case !utf16.IsSurrogate(unit(text)):
			text = text[2:]
		case utf16.DecodeRune(unit(text), unit(text[escapeLen:])) == utf8.RuneError:
			return malformed("%s is half of a character", text[:escapeLen])
		default:
			text = text[2*escapeLen:]
		}
	}
}

// kindOf names a value of parseJSON for a message.
func kindOf(v any) string {
	switch v.(type) {
	case map[string]any:
		return "an object"
	case []any:
		return "an array"
	case string:
		return "a string"
	case json.Number:
		return "a number"
	case bool:
		return "a boolean"
	}
	return "null"
}

// appendJSON renders a value of parseJSON without spaces, and with the fields of objects in order.
func appendJSON(b []byte, v any) []byte {
	switch v := v.(type) {
	case map[string]any:
		b = append(b, '{')
		for _, name := range slices.Sorted(maps.Keys(v)) {
			b = appendJSON(append(appendString(appendComma(b), name), ':'), v[name])
		}
		return append(b, '}')
	case []any:
		b = append(b, '[')
		for _, item := range v {
			b = appendJSON(appendComma(b), item)
		}
		return append(b, ']')
	case string:
		return appendString(b, v)
	case json.Number:
		return append(b, v...)
	case bool:
		return strconv.AppendBool(b, v)
	}
	return append(b, "null"...)
}

// appendComma separates the next item of an array or object from the one before, if there is one.
func appendComma(b []byte) []byte {
	if last := b[len(b)-1]; last == '[' || last == '{' {
		return b
	}
	return append(b, ',')
}

// appendString quotes UTF-8 text, and escapes only what JSON requires.
func appendString(b []byte, s string) []byte {
	b = append(b, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"', c == '\\':
			b = append(b, '\\', c)
		case c >= ' ':
			b = append(b, c)
		case c == '\n':
			b = append(b, `\n`...)
		case c == '\r':
			b = append(b, `\r`...)
		case c == '\t':
			b = append(b, `\t`...)
		default:
			b = fmt.Appendf(b, `\u%04x`, c)
		}
	}
	return append(b, '"')
}
