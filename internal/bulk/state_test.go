package bulk

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// In whatever order records finish, the state counts exactly those before the first unfinished one, and survives being
// written and read.
func TestStateAdvancesOverWhatIsComplete(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 30).Draw(t, "lines")
		order := rapid.Permutation(seq(n)).Draw(t, "order")
		keep := rapid.IntRange(0, n).Draw(t, "finished")
		cmd := ImportOptions{Cluster: "c1", Bucket: "b", State: path, Size: -1}
		st := newState(cmd)
		done := map[int64]bool{}
		for _, line := range order[:keep] {
			st.finish(line, mark{length: line, digest: fmt.Sprint(line)})
			done[line] = true
		}
		var through, offset int64
		want := ""
		for done[through+1] {
			through++
			offset += through
			want = chain(want, fmt.Sprint(through))
		}
		if st.Through != through || st.Offset != offset || st.Chain != want || int64(len(st.Done)) != int64(keep)-through {
			t.Fatalf("finished %v: through %d offset %d, %d behind", order[:keep], st.Through, st.Offset, len(st.Done))
		}
		if err := st.write(path); err != nil {
			t.Fatal(err)
		}
		again, err := readState(cmd)
		if err != nil || again.Through != through || again.Chain != want || len(again.Done) != len(st.Done) || again.Source != st.Source {
			t.Fatalf("read back: %+v, %v", again, err)
		}
	})
}

func seq(n int) []int64 {
	out := make([]int64, n)
	for i := range out {
		out[i] = int64(i + 1)
	}
	return out
}

// The latest release saved these states for these files.
func TestStatesOfTheLatestReleaseAreResumed(t *testing.T) {
	for text, st := range map[string]state{
		"\r\nKey;value;\r\na;\"<1>\u2028\"\"\";\r\n\r\nb;\u00e4\t;\r\n":  {Through: 2, Offset: 39, Chain: "7fc9cc05c3049e0337a2cbe4a58b7b38"},
		"{\"key\":\"a\",\"value\":1}\r\n\n":                              {Through: 2, Offset: 24, Chain: "163ad46265c3cf993e452f7dde3ec67e"},
		"[ {\"key\":\"a\",\"value\":1},\n {\"key\":\"b\",\"value\":2} ]": {Through: 2, Offset: 47, Chain: "da59009c9e5cfad964d7b022b8121e27"},
	} {
		reader, err := (&source{Source: keyValue}).open(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		if err := st.skip(reader); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}
