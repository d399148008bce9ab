package house

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"unicode/utf8"
)

const maxColumns = 140

// A line of Go has at most maxColumns columns. testdata/longlines.txt lists the files that are older than this rule, each with
// its number of longer lines. Lower a number or delete an entry when you wrap lines; never raise or add one.
func TestLinesStayNarrow(t *testing.T) {
	list, err := os.ReadFile("testdata/longlines.txt")
	if err != nil {
		t.Fatal(err)
	}
	allowed := map[string]int{}
	for entry := range strings.Lines(string(list)) {
		var file string
		var n int
		if _, err := fmt.Sscan(entry, &file, &n); err != nil {
			t.Fatalf("testdata/longlines.txt: %q: %v", entry, err)
		}
		allowed[file] = n
	}
	for _, s := range sources(t) {
		if long := longLines(string(s.text)); len(long) > allowed[s.file] {
			t.Errorf("%s: lines %v have more than %d columns, and only %d may; wrap the new ones", s.file, long, maxColumns, allowed[s.file])
		}
		delete(allowed, s.file)
	}
	for file := range allowed {
		t.Errorf("%s does not exist; delete it from testdata/longlines.txt", file)
	}
}

// longLines returns the numbers of the lines that are too long. A tab counts as one column. The help text of a flag is exempt,
// because Go cannot wrap a struct tag.
func longLines(text string) (numbers []int) {
	for i, line := range strings.Split(text, "\n") {
		if utf8.RuneCountInString(line) > maxColumns && !strings.Contains(line, `help:"`) {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}
