package bulk

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/transform"
)

const byteOrderMark = "\ufeff"

// decodeText returns the text of in as UTF-8 without a byte-order mark. It recognises UTF-16 by its mark, or by the zero
// byte of its first character. charset applies only if the text shows neither that nor the mark of UTF-8.
func decodeText(in io.Reader, charset string) (io.Reader, error) {
	table, err := findCharset(charset)
	if err != nil {
		return nil, err
	}
	r := bufio.NewReader(in)
	head, _ := r.Peek(len(byteOrderMark))
	var order binary.ByteOrder
	switch start := string(head); {
	case start == byteOrderMark:
		_, err = r.Discard(len(byteOrderMark))
		return r, err
	case strings.HasPrefix(start, "\xfe\xff"), len(head) > 1 && head[0] == 0:
		order = binary.BigEndian
	case strings.HasPrefix(start, "\xff\xfe"), len(head) > 1 && head[1] == 0:
		order = binary.LittleEndian
	case table == nil:
		return r, nil
	default:
		return transform.NewReader(r, decoder(func(src []byte) (rune, int) {
			if c := table.DecodeByte(src[0]); c != utf8.RuneError {
				return c, 1
			}
			return noCharacter, 1
		})), nil
	}
	if order.Uint16(head) == 0xfeff {
		_, err = r.Discard(2)
	}
	return transform.NewReader(r, decodeUTF16(order)), err
}

// findCharset returns the table of a charset with one byte a character, or nil for UTF-8.
func findCharset(name string) (*charmap.Charmap, error) {
	normal := strings.NewReplacer(" ", "", "-", "", "_", "", "codepage", "", "ibm", "", "windows", "", "cp", "", "latin1", "iso88591")
	want := normal.Replace(strings.ReplaceAll(strings.ToLower(name), " ", ""))
	if name == "" || want == "utf8" {
		return nil, nil
	}
	for _, e := range charmap.All {
		if table, ok := e.(*charmap.Charmap); ok && normal.Replace(strings.ReplaceAll(strings.ToLower(table.String()), " ", "")) == want {
			return table, nil
		}
	}
	return nil, fmt.Errorf("--charset: %q is unknown; use a name such as windows-1252, iso-8859-2, cp850 or macintosh, or convert the file with iconv", name)
}

// noCharacter stands for bytes that mean nothing in their encoding.
const noCharacter = -1

// decoder returns the first character of src and its size, or size 0 if src ends within it. As a transformer it turns
// noCharacter into a byte that is not UTF-8, so that the record is refused. The decoders of package encoding would put
// U+FFFD there, which would be stored.
type decoder func(src []byte) (c rune, size int)

// Reset does nothing: a decoder has no state.
func (decoder) Reset() {}

// Transform converts src to UTF-8.
func (d decoder) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	for read < len(src) {
		c, size := d(src[read:])
		switch {
		case size == 0 && !atEOF:
			return written, read, transform.ErrShortSrc
		case len(dst)-written < utf8.UTFMax:
			return written, read, transform.ErrShortDst
		case size == 0 || c == noCharacter:
			dst[written] = 0xff
			written++
		default:
			written += utf8.EncodeRune(dst[written:], c)
		}
		read += max(size, 1)
	}
	return written, read, nil
}

func decodeUTF16(order binary.ByteOrder) decoder {
	return func(src []byte) (rune, int) {
		if len(src) < 2 {
			return 0, 0
		}
		c := rune(order.Uint16(src))
		if !utf16.IsSurrogate(c) {
			return c, 2
		}
		if len(src) < 4 {
			return 0, 0
		}
		if c = utf16.DecodeRune(c, rune(order.Uint16(src[2:]))); c == utf8.RuneError {
			return noCharacter, 2
		}
		return c, 4
	}
}

// notUTF8 returns the error for a text with bytes that are not UTF-8. It shows the first of them.
func notUTF8(text []byte) error {
	at := 0
	for at < len(text) {
		c, size := utf8.DecodeRune(text[at:])
		if c == utf8.RuneError && size == 1 {
			break
		}
		at += size
	}
	return fmt.Errorf("%q is not UTF-8; save the file as UTF-8, or name its encoding: --charset windows-1252", shorten(text[max(at-20, 0):]))
}
