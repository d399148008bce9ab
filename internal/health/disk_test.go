package health

import (
	"errors"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// Each letter of a script is a tick. The disk has: w written; h a write open that does not end; b written, and a write open;
// f failed; . done nothing. The verdict is: s stalled; f failing; . well. A capital asks for a probe.
func TestDiskWatch(t *testing.T) {
	for name, c := range map[string]struct{ script, want string }{
		"busy":                 {"bbbbbbbb", "........"},
		"idle":                 {"w...w...", "...P...P"},
		"a short pause":        {"whhhhw", "......"},
		"a stall, and its end": {"whhhhhh" + strings.Repeat("w", 12), ".....ss" + strings.Repeat("s", 11) + "."},
		"slow all the time":    {"whhhhhbhhhhbhhhh", ".....sssssssssss"},
		"one failure":          {"wfww", ".P.."},
		"rare failures":        {strings.Repeat("f"+strings.Repeat("w", 12), 3), strings.Repeat("P"+strings.Repeat(".", 12), 3)},
		"failures":             {"fwff" + strings.Repeat("w", 12), "P.Pf" + strings.Repeat("f", 11) + "."},
		"no write after them":  {"fff" + strings.Repeat(".", 14), "PPfff" + strings.Repeat("F", 12)},
	} {
		var w diskWatch
		var a replica.DiskActivity
		got := ""
		for _, event := range c.script {
			if a.Open = 0; event == 'h' || event == 'b' {
				a.Open = 1
			}
			if event == 'w' || event == 'b' || event == 'f' {
				a.Ended, a.Failing = a.Ended+1, event == 'f'
			}
			if event == 'f' {
				a.Failed, a.Err = a.Failed+1, errors.New("read-only file system")
			}
			probe := w.observe(a)
			letter := map[Sickness]string{"": ".", DiskStalled: "s", DiskFailing: "f"}[w.sickness]
			if probe {
				letter = strings.ToUpper(strings.ReplaceAll(letter, ".", "p"))
			}
			got += letter
		}
		if got != c.want {
			t.Errorf("%s: %s gives\n%s, want\n%s", name, c.script, got, c.want)
		}
	}
}
