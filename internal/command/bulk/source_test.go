package bulk

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/unicode"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

var (
	keyValue = Source{Name: "f", KeyField: "key", ValueField: "value"}
	wholeRow = Source{Name: "f", KeyField: "id", ValueField: "value", Raw: true}
)

// readAll returns a line for each value, note, refusal and fatal error of a text.
func readAll(src Source, text string) []string { return readFrom(src, strings.NewReader(text)) }

func readFrom(src Source, in io.Reader) (out []string) {
	s := &source{Source: src}
	reader, err := s.open(in)
	for err == nil {
		var text []byte
		var r Record
		if text, _, err = reader.next(); err == nil && strings.TrimSpace(string(text)) != "" {
			if r, err = s.parse(text); err != nil {
				r, err = Record{}, badRecord{err}
			}
		}
		for _, note := range s.takeNotes() {
			out = append(out, "note: "+note)
		}
		for _, v := range r.Values {
			out = append(out, r.Key+"="+string(v.Bytes))
		}
		if isBadRecord(err) {
			out, err = append(out, fmt.Sprintf("%s: %v", reader.at(), err)), nil
		}
	}
	if !errors.Is(err, io.EOF) {
		out = append(out, "fatal: "+err.Error())
	}
	return out
}

// wantRead checks the lines of readAll. A wanted line that ends with "…" is a beginning.
func wantRead(t *testing.T, src Source, text string, want ...string) {
	t.Helper()
	got := readAll(src, text)
	for i := range min(len(got), len(want)) {
		if start, cut := strings.CutSuffix(want[i], "…"); cut && strings.HasPrefix(got[i], start) {
			got[i] = want[i]
		}
	}
	if !cmp.Equal(want, got) {
		t.Errorf("%.80q:\n got %.300q\nwant %.300q", text, got, want)
	}
}

func utf16Text(t *testing.T, text string, order unicode.Endianness, mark unicode.BOMPolicy) string {
	t.Helper()
	out, err := unicode.UTF16(order, mark).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	const (
		first  = `{"key":"a","value":"1"}`
		second = `{"key":"ä","value":"two, \"three\""}`
		lines  = first + "\n" + second + "\n"
		table  = "key,value\na,1\nä,\"two, \"\"three\"\"\"\n"
	)
	windows := func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }
	for name, text := range map[string]string{
		"lines":                      lines,
		"byte-order mark":            byteOrderMark + lines,
		"two files put together":     byteOrderMark + first + "\n" + byteOrderMark + second,
		"Windows line ends":          windows(lines),
		"lines of blanks":            " \t\n" + first + "\n  \n" + second + "\n\t\r\n",
		"UTF-16 little end first":    utf16Text(t, windows(lines), unicode.LittleEndian, unicode.UseBOM),
		"UTF-16 big end first":       utf16Text(t, lines, unicode.BigEndian, unicode.UseBOM),
		"UTF-16 without a mark":      utf16Text(t, lines, unicode.LittleEndian, unicode.IgnoreBOM),
		"big UTF-16 without a mark":  utf16Text(t, table, unicode.BigEndian, unicode.IgnoreBOM),
		"lines of an old Mac":        strings.ReplaceAll(lines, "\n", "\r"),
		"array":                      "[" + first + "," + second + "]",
		"array on several lines":     "\n[\n  " + first + ",\n  {\n    \"key\": \"ä\",\n    \"value\": \"two, \\\"three\\\"\"\n  }\n]\n",
		"objects on several lines":   "{\n  \"key\": \"a\",\n  \"value\": \"1\"\n}\n" + second + "\n",
		"an object on two lines":     "{ \"key\": \"a\",\n  \"value\": \"1\" }\n" + second,
		"objects on one line":        first + second,
		"bars":                       "key|value\na|1\nä|two, \"three\"\n",
		"doubled carriage returns":   strings.ReplaceAll(table, "\n", "\r\r\n"),
		"blanks after commas":        "key, value\na, 1\nä , \"two, \"\"three\"\"\" \n",
		"empty cells at the end":     "key,value,\na,1,,,\nä,\"two, \"\"three\"\"\",\n",
		"commas":                     table,
		"commas from Windows":        byteOrderMark + windows(table),
		"semicolons":                 "key;value\na;1\nä;\"two, \"\"three\"\"\"\n",
		"tabs":                       utf16Text(t, "key\tvalue\r\na\t1\r\nä\t\"two, \"\"three\"\"\"\r\n", unicode.LittleEndian, unicode.UseBOM),
		"typed header, more columns": "\n  \n No, Value ,Key\n,1,a\n,\"two, \"\"three\"\"\",ä\n,,\n",
		"a row of blanks":            "key,value\na,1\n \nä,\"two, \"\"three\"\"\"\n",
		"table of an old Mac":        strings.ReplaceAll(table, "\n", "\r"),
		"separator named":            "\nsep=;\n" + "key;value\na;1\nä;\"two, \"\"three\"\"\"\n",
		"all cells quoted":           "\"key\",\"value\"\n\"a\",\"1\"\n\"ä\",\"two, \"\"three\"\"\"\n",
	} {
		if diff := cmp.Diff([]string{"a=1", `ä=two, "three"`}, readAll(keyValue, text)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestAFileThatCannotBeReadGetsOneMessage(t *testing.T) {
	for text, want := range map[string]string{
		"a,1\nb,2\n":                `f holds neither JSON nor a table with a column "key": it begins with "a,1"; the first row must name…`,
		"\x1f\x8b\x08\x00\x00":      `f holds neither JSON nor a table with a column "key": it begins with "\x1f\x8b\b\x00\x00"; unpack it first…`,
		"PK\x03\x04":                `f holds neither JSON nor a table with a column "key": it begins with "PK\x03\x04"; save it as CSV…`,
		"{\"id\":1,\"value\":2}\n":  `f has no field "key"; --key-field names another`,
		"{\n\"id\":1}\n":            `f has no field "key"; --key-field names another`,
		"{\"key\":\"a\"}\n":         `f has no field "value"; --value-field names another…`,
		"key,text\na,1\n":           `f has no column "value", but "key, text"; --value-field names another…`,
		"key,value,key\n":           `f has two columns "key"; rename one`,
		"a,b\nkey,value\n":          `f: line 2 has the column "key", but line 1 looks like a header or a record…`,
		"key,value\nK\xf6ln,1\nb,2": `line 2: "K\xf6ln" is not UTF-8; save the file as UTF-8…`,
		"key,value,Stra\xdfe\n":     `f line 1: "Stra\xdfe" is not UTF-8…`,
	} {
		wantRead(t, keyValue, text, "fatal: "+want)
	}
	const a = `[{"key":"a","value":"1"}`
	wantRead(t, keyValue, a, "a=1", "fatal: the JSON array has no end…")
	wantRead(t, keyValue, a+"] x", "a=1", "fatal: more follows behind the end of the JSON array")
	wantRead(t, keyValue, a+`,{"key":"b" "value":2}]`, "a=1", "fatal: record 2: invalid character…")
}

func TestFieldsAfterALongOneAndEscapedOnesAreFound(t *testing.T) {
	long := strings.Repeat("x", 2*sniffed)
	wantRead(t, keyValue, `{"value":"`+long+`","key":"a"}`, "a="+long)
	wantRead(t, keyValue, "{\"value\":\n\""+long+`","key":"a"}`, "a="+long)
	wantRead(t, Source{KeyField: "schlüssel", ValueField: "value"}, `{"schl\u00fcssel":"a","value":"x"}`, "a=x")
}

func TestFaultyRecordsArePassedOver(t *testing.T) {
	const good = "\n" + `{"key":"a","value":"1"}`
	for text, want := range map[string]string{
		"exported on Monday":                           "no JSON object…",
		`{"key":"b","value":`:                          "no JSON object…",
		`{"key":"b","key":"c","value":1}`:              `field "key" is there twice`,
		`{"key":null,"value":1}`:                       `field "key" holds no key`,
		`{"key":"b","value":"\\ufffd\ud800"}`:          `field "value": the text is not UTF-8…`,
		"{\"key\":\"b\",\"value\":[\"\xfc\"]}":         `field "value": "[\"\xfc\"]" is not UTF-8…`,
		`{"key":"b","value":"v","expires":"tomorrow"}`: `field "expires": "tomorrow" is no time…`,
		`{"key":"b","siblings":"x"}`:                   `field "siblings" holds no value`,
	} {
		wantRead(t, keyValue, text+good, "line 1: "+want, "a=1")
	}
}

func TestAPipeIsReadLikeAFile(t *testing.T) {
	for text, last := range map[string]string{
		"Devices\nkey,value\n{6B29FC40},on\n":                    "{6B29FC40}=on",
		`{"exported":"Monday"}` + "\n" + `{"key":"a","value":1}`: "a=1",
	} {
		file := readAll(keyValue, text)
		if file[len(file)-1] != last {
			t.Errorf("%q: got %q, want %q last", text, file, last)
		}
		for cut := range len(text) {
			pipe := readFrom(keyValue, io.MultiReader(strings.NewReader(text[:cut]), strings.NewReader(text[cut:])))
			if !cmp.Equal(file, pipe) {
				t.Errorf("%q, then %q:\n got %q\nwant %q", text[:cut], text[cut:], pipe, file)
				break
			}
		}
	}
}

func TestAFirstLineThatShowsTheFormatIsEnough(t *testing.T) {
	for _, first := range []string{"key,value\n", "\r\nkey;value\r\n", `{"key":"a","value":1}` + "\n"} {
		later := strings.NewReader("\n")
		s := &source{Source: keyValue}
		if _, err := s.open(io.MultiReader(strings.NewReader(first), later)); err != nil {
			t.Errorf("%q: %v", first, err)
		}
		if later.Len() == 0 {
			t.Errorf("%q: open waited for more input", first)
		}
	}
}

func TestFieldsThatAreNotStoredAreNamedOnce(t *testing.T) {
	wantRead(t, keyValue, `{"key":"a","value":1,"context":"x","city":null}`+"\n"+strings.Repeat(`{"key":"b","value":2,"city":"Porto"}`+"\n", 2),
		"a=1", `note: "city" is not stored; --raw stores whole records`, "b=2", "b=2")
}

// In a bucket that keeps the last write, the newest sibling becomes the value.
func TestSiblingsComeInTheOrderOfTime(t *testing.T) {
	wantRead(t, keyValue, `{"key":"k","siblings":[
		{"value":"new","modified":"2026-12-20T10:00:00.5Z"},{"value":"","deleted":true},{"value":"b2xk","encoding":"base64","modified":"2026-12-20T10:00:00Z"}]}`,
		"k=old", "k=new")
}

func TestOtherEncodingsAreDecodedOrRefused(t *testing.T) {
	const record = "{\"id\":\"1\",\"name\":\"M\xfcller \x80\"}\n"
	wantRead(t, wholeRow, record, `line 1: "{\"id\":\"1\",\"name\":\"M\xfcller \x80\"}" is not UTF-8…`)
	src := wholeRow
	for _, src.Charset = range []string{"windows-1252", "CP1252"} {
		wantRead(t, src, record, `1={"id":"1","name":"Müller €"}`)
		wantRead(t, src, "id,Stra\xdfe\n1,Weg\n", `1={"id":"1","Straße":"Weg"}`)
		wantRead(t, src, byteOrderMark+"id\nä\n", `ä={"id":"ä"}`)
	}
	for _, name := range []string{"latin1", "ISO-8859-2", "cp850", "macintosh", "utf-8"} {
		if _, err := findCharset(name); err != nil {
			t.Error(err)
		}
	}
	src.Charset = "klingon"
	wantRead(t, src, record, `fatal: --charset: "klingon" is unknown…`)
	wide := utf16Text(t, "key,value\na,🐦\nb,", unicode.LittleEndian, unicode.UseBOM)
	wantRead(t, keyValue, wide+"\x00\xd8x\x00", "a=🐦", `fatal: line 3: "\xffx" is not UTF-8…`)
}

// repeated is an endless input.
type repeated struct {
	text string
	at   int
}

func (r *repeated) Read(p []byte) (n int, err error) {
	for n < len(p) {
		size := copy(p[n:], r.text[r.at:])
		n, r.at = n+size, (r.at+size)%len(r.text)
	}
	return n, nil
}

// The test counts all allocations, garbage included, which bounds the memory.
func TestLargeInputIsRefusedWithLittleMemory(t *testing.T) {
	tier.SkipRace(t, "the detector allocates")
	for _, test := range []struct {
		start, fill, end string
		size             int64
		want             string
	}{
		{"key,value\na", ",", "x\n", 8 << 20, "line 2: wrong number of fields: 8388609"},
		{"key,value\na,\"", "row\n", "", 20 << 20, "not closed before the limit"},
		{"key,value\na,", "\x01", "\n", 15 << 20, "the row is longer than"},
		{"key,value", ",", "\n", 8 << 20, "the limit is 16384"},
		{`{"key":"a","value":"`, "x", "\"}\n", 40 << 20, "line 1: the line is longer than"},
		{`{"key":"a","value":"`, "x", "\"}\n", 15 << 20, "no node takes more"},
		{`[{"key":"a","value":"`, "x", `"}]`, 40 << 20, "a record is longer than"},
		{`{"key":"a","siblings":[`, `{"value":""},`, `{}]}`, 13 << 20, "at most 1000 objects"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		fill := io.LimitReader(&repeated{text: strings.Repeat(test.fill, 1024)}, test.size)
		got := readFrom(keyValue, io.MultiReader(strings.NewReader(test.start), fill, strings.NewReader(test.end)))
		runtime.ReadMemStats(&after)
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; len(got) != 1 || !strings.Contains(got[0], test.want) || used > 150 {
			t.Errorf("%q: %d MiB, %.200q", test.start, used, got)
		}
	}
}

// No input causes a panic, and the result does not depend on the pieces in which the input arrives.
func FuzzRead(f *testing.F) {
	for _, text := range []string{
		`{"key":1,"value":"dg==","encoding":"base64"}`, `[{"key":"k","siblings":[{"value":{"a":[1,"]"]}}]}]`,
		"title\nkey;value\r\n\"a\"\"\"; \"b\r\n\"\n", "key\tvalue\ra\t\"b\"c", "\xff\xfek\x00e\x00y\x00\n\x00=\xd8",
		"0\rkey\n\"", "0\n{\nkey\n", "{}\n{\"key\":1,\"value\":2}\n",
	} {
		f.Add(text, true)
		f.Add(text, false)
	}
	f.Fuzz(func(t *testing.T, text string, raw bool) {
		src := keyValue
		src.Raw = raw
		whole, pieces := readAll(src, text), readFrom(src, iotest.OneByteReader(strings.NewReader(text)))
		if !cmp.Equal(whole, pieces) {
			t.Errorf("at once: %q\nin pieces: %q", whole, pieces)
		}
	})
}
