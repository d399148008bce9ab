package bulk

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"strings"
	"unicode/utf8"
)

// items yields the elements of a valid JSON array, or the names and values of a valid object in turn. Unlike decoding
// into a map, it needs no memory for each item.
func items(valid []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		depth, start := 0, 0
		for i := 0; i < len(valid); i++ {
			ends := false
			switch valid[i] {
			case '"':
				for i++; valid[i] != '"'; i++ {
					if valid[i] == '\\' {
						i++
					}
				}
			case '{', '[':
				if depth++; depth == 1 {
					start = i + 1
				}
			case '}', ']':
				depth--
				ends = depth == 0
			case ',', ':':
				ends = depth == 1
			}
			if ends {
				if item := bytes.TrimSpace(valid[start:i]); len(item) > 0 && !yield(item) {
					return
				}
				start = i + 1
			}
		}
	}
}

// scalarText returns the text of a valid JSON string. Any other value is returned as it is.
func scalarText(raw []byte) (text []byte, isString bool, err error) {
	switch {
	case !utf8.Valid(raw):
		return nil, false, notUTF8(raw)
	case len(raw) == 0 || raw[0] != '"':
		return raw, false, nil
	case bytes.IndexByte(raw, '\\') < 0:
		return raw[1 : len(raw)-1], true, nil
	}
	var s string
	if err = json.Unmarshal(raw, &s); err != nil {
		return nil, true, err
	}
	// The decoder turns half a surrogate pair into U+FFFD.
	if n := strings.Count(s, "\ufffd"); n > 0 {
		escapes := bytes.ToLower(bytes.ReplaceAll(raw, []byte(`\\`), nil))
		if n > bytes.Count(raw, []byte("\ufffd"))+bytes.Count(escapes, []byte(`\ufffd`)) {
			return nil, true, errors.New(`the text is not UTF-8; use "encoding":"base64" for bytes`)
		}
	}
	return []byte(s), true, nil
}

// appendString appends UTF-8 text as a JSON string, and escapes only what JSON requires.
func appendString(dst, text []byte) []byte {
	if !bytes.ContainsFunc(text, func(c rune) bool { return c < ' ' || c == '"' || c == '\\' || c == '\u2028' || c == '\u2029' }) {
		return append(append(append(dst, '"'), text...), '"')
	}
	out := bytes.NewBuffer(dst)
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(string(text)) // cannot fail for a string and a buffer
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

// stringBytes returns at least the length of text as a JSON string.
func stringBytes(text []byte) int {
	size := len(text) + 2 + 3*bytes.Count(text, []byte("\u2028")) + 3*bytes.Count(text, []byte("\u2029"))
	for _, c := range text {
		if c == '"' || c == '\\' || c == '\n' || c == '\r' || c == '\t' {
			size++
		} else if c < ' ' {
			size += 5
		}
	}
	return size
}
