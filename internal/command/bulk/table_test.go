package bulk

import (
	"bufio"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

func TestCellsAreStoredAsTheyStand(t *testing.T) {
	for text, want := range map[string]string{
		"key,value\na,55\" screen\n":          `a=55" screen`,
		"key\tvalue\na\t{\"x\":1}\n":          `a={"x":1}`,
		"key\tvalue\na\t\"Hi\", he said\n":    `a="Hi", he said`,
		"key,value\r\na,\"x\r\n\r\ny\r\"\r\n": "a=x\r\n\r\ny\r",
		"key,value\ra,\"x\ry\nz\"\r":          "a=x\ry\nz",
		"key,value\na, x \n":                  "a= x ",
		"key,value\n\" a \",\n":               " a =",
		"key,value,Value\na,1,\n":             "a=1",
	} {
		wantRead(t, keyValue, text, want)
	}
}

func TestARowIsAValueAsJSON(t *testing.T) {
	wantRead(t, wholeRow, "ID,city,note\n7,Köln,<1>\n", `7={"id":"7","city":"Köln","note":"<1>"}`)
	wantRead(t, wholeRow, "name, id\nAnna, 7\n", `7={"name":"Anna","id":"7"}`)
	wantRead(t, wholeRow, "id,name,\n1,Anna,call back\n2,Bo,\n", `1={"id":"1","name":"Anna","column 3":"call back"}`, `2={"id":"2","name":"Bo"}`)
	wantRead(t, wholeRow, "id,name,name\n", `fatal: f has two columns "name"; rename one`)
}

func TestWhatATableLosesIsNamed(t *testing.T) {
	wantRead(t, keyValue, "value,key\nAnna, 7\nBo, 8\n", "note: line 2: blanks around keys are left out…", "7=Anna", "8=Bo")
	wantRead(t, keyValue, "My export,\n\nkey,value\na,1\n", "note: line 3 is the header; the lines above it are not stored", "a=1")
	wantRead(t, keyValue, "key,value,\na,1,call back\n", `note: "column 3" is not stored…`, "a=1")
	wantRead(t, keyValue, "key,value\nkey,1\n"+byteOrderMark+"key,value\n", "key=1", "note: line 3 repeats the header and is not stored")
}

func TestFaultsOfRowsAreNamedByLine(t *testing.T) {
	wantRead(t, keyValue, "key,value\nb\n\"c\nd\",2\n,3\ne,4,5\nf,\"Weird\" Al\n\"g,1\nh,2\"\nz,9",
		"line 2: wrong number of fields: 1, and the header has 2; the row ends before its value; for an empty value, add ',' up to that column",
		"c\nd=2",
		`line 5: field "key" holds no key`,
		"line 6: wrong number of fields: 3, and the header has 2; put a cell with ',' in quotes",
		"line 7: text follows the closing quote of a cell…",
		"line 8: wrong number of fields: 1, and the header has 2; a quote makes one row of lines 8 to 9",
		"z=9")
}

func TestRowsMayLeaveOutEmptyCellsAtTheEnd(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		wantRead(t, wholeRow, strings.ReplaceAll("id,name,ended\n7,plum\n8\n9,fig,May", "\n", end),
			"note: line 2 has 2 of the header's 3 cells; in all such rows, the cells at the end count as empty",
			`7={"id":"7","name":"plum","ended":""}`, `8={"id":"8","name":"","ended":""}`, `9={"id":"9","name":"fig","ended":"May"}`)
	}
	wantRead(t, keyValue, csvHeader+"a,\"1\n2\"\nb,\nc,Mw==,base64\n", "note: line 2 has 2 of…", "a=1\n2", "b=", "c=3")
	wantRead(t, wholeRow, "id,value,\n7\n", "note: line 2 has 1 of…", `7={"id":"7","value":""}`)
}

func TestManyUnusedColumnsHideNoOtherNote(t *testing.T) {
	names := strings.Join(strings.Split("abcdefghijklmnopqrstuvwxyz", ""), ",")
	got := readAll(keyValue, "key,value,"+names+"\na,1,"+names+"\nb,2\n")
	if len(got) != 23 || !strings.HasPrefix(got[21], "note: line 3 has 2 of") {
		t.Errorf("want 20 notes of columns, and one of the short row: %q", got)
	}
}

func TestAShortRowWithoutALineEndMayBeCutOff(t *testing.T) {
	const last = `8,"pear"`
	for _, cut := range []string{"8", "8,", "8,pe", "8,p\xc3", last, "8,\"a\nb\""} {
		got := readAll(wholeRow, "id,name,ended\n7,plum\n"+cut)
		if len(got) != 3 || !strings.HasPrefix(got[2], "line 3: ") || !strings.Contains(got[2], "cut off") {
			t.Errorf("%q: %q", cut, got)
		}
	}
	wantRead(t, wholeRow, "id,name,ended\n"+last+",", `8={"id":"8","name":"pear","ended":""}`)
}

func TestShortRowsThatAreNoRecords(t *testing.T) {
	const wrong = "line 2: wrong number of fields…"
	wantRead(t, keyValue, "value,key\n1\n", wrong)
	wantRead(t, keyValue, "key,note,value\na,1\n", wrong)
	for _, row := range []string{
		"7;plum;May", `"7,plum,May"`, "\"7\n8\"", "ID,ended", "(3 rows)", "# end", "```", "\x1a", "--- ---", "7;1,5;x",
	} {
		wantRead(t, wholeRow, "id,name,ended\n"+row+"\n", wrong)
	}
	wantRead(t, wholeRow, "id,name\n\"#7\"\n", "note: line 2 has 1 of…", `#7={"id":"#7","name":""}`)
	wantRead(t, wholeRow, "id,name,ended\n\"7;8\",id\n", "note: line 2 has 2 of…", `7;8={"id":"7;8","name":"id","ended":""}`)
}

// A table has the same records with and without the empty cells at the ends of its rows. If the file is cut before the last
// column, each record that is read is whole.
func FuzzShortRows(f *testing.F) {
	f.Add("plum", "", uint(4))
	f.Add("a\n\"b\",", "x", uint(5))
	f.Add("", "", uint(1))
	f.Fuzz(func(t *testing.T, name, city string, cut uint) {
		records := func(row string) []string {
			return slices.DeleteFunc(readAll(wholeRow, "id,name,city,ended\n"+row), func(s string) bool { return !strings.HasPrefix(s, "7=") })
		}
		var full strings.Builder
		if err := csv.NewWriter(&full).WriteAll([][]string{{"7", name, city, ""}}); err != nil {
			t.Fatal(err)
		}
		short := strings.TrimRight(full.String(), ",\n") + "\n"
		if got, want := records(short), records(full.String()); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", short, got, want)
		}
		if part := short[:cut%uint(len(short))]; len(records(part)) > 0 {
			t.Errorf("%q was read as a whole row", part)
		}
	})
}

// After an unclosed quote, nobody knows where the next row begins.
func TestAnOpenQuoteEndsTheInput(t *testing.T) {
	const start = "key,value\na,1\nb,\"open\nc,3\n"
	wantRead(t, keyValue, start, "a=1", "fatal: line 3: a cell begins with a quote that is not closed before the end of the file…")
	wantRead(t, keyValue, start+"d,\"4\"\n", "a=1", "fatal: line 3: a cell begins with a quote that is not closed before line 5…")
}

// What encoding/csv takes for valid has the same cells here, apart from the carriage returns that it drops.
func FuzzRows(f *testing.F) {
	f.Add("a,\"b\"\"\n,\",\n\n,c")
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ReplaceAll(text, "\r", "")
		std := csv.NewReader(strings.NewReader(text))
		std.FieldsPerRecord = -1
		table, err := std.ReadAll()
		if err != nil {
			return
		}
		rows := &rowReader{lines: &lineReader{r: bufio.NewReader(strings.NewReader(text)), end: '\n'}, comma: ',', maxCells: len(text) + 1}
		for _, want := range table {
			r, err := rows.next()
			if err != nil || r.fault != nil || !slices.EqualFunc(r.cells, want, func(c cell, s string) bool { return string(c.text) == s }) {
				t.Fatalf("%+v, %v; want %q", r, err, want)
			}
		}
		if r, err := rows.next(); !errors.Is(err, io.EOF) {
			t.Fatalf("after the last row: %+v, %v", r, err)
		}
	})
}
