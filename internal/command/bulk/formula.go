package bulk

import (
	"bytes"
	"regexp"
	"unicode"
)

var (
	negativeNumber = regexp.MustCompile(`^-[0-9]+(\.[0-9]+)?$`)
	// A spreadsheet that expects semicolons or tabs begins a new cell after them.
	formulaWithin = regexp.MustCompile(`[;\t][ "]*[-=+@]`)
)

// startsFormula reports whether a spreadsheet may take text for a formula.
func startsFormula(text []byte) bool {
	text = bytes.TrimLeftFunc(text, unicode.IsSpace)
	return len(text) > 0 && bytes.ContainsAny(text[:1], "=+-@") && !negativeNumber.Match(text)
}

// holdsFormula reports whether a spreadsheet may find a formula in text, with any usual separator.
func holdsFormula(text []byte) bool {
	return startsFormula(text) || bytes.ContainsAny(text, ";\t") && formulaWithin.Match(text)
}

// guard puts an apostrophe before a cell that has no encoding of its own and begins like a formula: a content type, or
// base64 with a leading plus sign.
func guard(text []byte) []byte {
	if startsFormula(bytes.TrimLeft(text, "'")) {
		return append([]byte("'"), text...)
	}
	return text
}

// unguard is the inverse of guard.
func unguard(text []byte) []byte {
	if bytes.HasPrefix(text, []byte("'")) && startsFormula(bytes.TrimLeft(text, "'")) {
		return text[1:]
	}
	return text
}
