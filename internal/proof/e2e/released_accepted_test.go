package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// acceptedFile lists the accepted differences from earlier releases. Its head describes the format.
const acceptedFile = "testdata/released/accepted.txt"

// exception is an entry of acceptedFile.
type exception struct {
	line     int
	conflict bool     // the releases disagree, and this source behaves as the latest one
	was, now []string // the lines behind - and +

	releases, jobs, rounds []string // of an entry for the table
	suite, test, file      string   // of an entry for a test of the latest release
}

func (e exception) String() string { return fmt.Sprintf("%s:%d", acceptedFile, e.line) }

func readExceptions(t *testing.T) []exception {
	t.Helper()
	all, err := parseExceptions(fileText(t, acceptedFile))
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func parseExceptions(text string) (all []exception, err error) {
	reason, inEntry := "", false // of the current paragraph
	for i, line := range strings.Split(text, "\n") {
		word, rest, _ := strings.Cut(line, " ")
		e, args := exception{line: i + 1, conflict: reason == "conflict:"}, strings.Fields(rest)
		switch {
		case word == "#":
		case line == "":
			reason, inEntry = "", false
		case (word == "corrects:" || word == "conflict:") && len(args) > 0:
			reason, inEntry = word, false
		case word == "job" && len(args) == 3 && reason != "":
			e.releases, e.jobs, e.rounds = strings.Split(args[0], ","), strings.Split(args[1], ","), strings.Split(args[2], ",")
			all, inEntry = append(all, e), true
		case word == "test" && len(args) == 3 && reason == "corrects:":
			e.suite, e.test, e.file = args[0], args[1], args[2]
			all, inEntry = append(all, e), true
		case word == "-" && inEntry:
			all[len(all)-1].was = append(all[len(all)-1].was, rest)
		case word == "+" && inEntry:
			all[len(all)-1].now = append(all[len(all)-1].now, rest)
		default:
			return nil, fmt.Errorf("%v: this line is malformed, or its paragraph gives no reason: %s", e, line)
		}
	}
	return all, nil
}

// cell names one result of the table.
type cell struct{ release, job, round string }

// thisSource stands in a cell for the program under test.
const thisSource = "new"

func (c cell) of(release string) cell { return cell{release, c.job, c.round} }

func (c cell) String() string { return fmt.Sprintf("job %s %s %s", c.release, c.job, c.round) }

func (e exception) cells() (cells []cell) {
	for _, release := range e.releases {
		for _, job := range e.jobs {
			for _, round := range e.rounds {
				cells = append(cells, cell{release, job, round})
			}
		}
	}
	return cells
}

// compareCells returns a complaint for each difference that no entry states, and for each entry that states no true difference.
func compareCells(results map[cell]string, accepted []exception) (complaints []string) {
	stated := map[cell]bool{}
	for _, e := range accepted {
		for _, c := range e.cells() {
			was, now := results[c], results[c.of(thisSource)]
			switch {
			case was == now || was != strings.Join(e.was, "\n") || now != strings.Join(e.now, "\n"):
				complaints = append(complaints, fmt.Sprintf("%v: this difference does not occur in %v", e, c))
			case e.conflict && now != results[c.of(released)]:
				complaints = append(complaints, fmt.Sprintf("%v: %v differs from the latest release, too", e, c))
			default:
				stated[c] = true
			}
		}
	}
	for c, was := range results {
		if now := results[c.of(thisSource)]; was != now && !stated[c] {
			complaints = append(complaints, fmt.Sprintf("%v\n- %s\n+ %s", c, was, now))
		}
	}
	slices.Sort(complaints)
	return complaints
}

func TestAnEntryAcceptsOnlyItsDifference(t *testing.T) {
	const entry = " a reason\njob old put once\n- a\n+ b\n"
	for name, tc := range map[string]struct {
		list, old, latest, now string
		complaints             int
	}{
		"no difference":           {"", "a", "a", "a", 0},
		"no entry":                {"", "a", "b", "b", 1},
		"as stated":               {"corrects:" + entry, "a", "b", "b", 0},
		"no longer occurs":        {"corrects:" + entry, "a", "a", "a", 1},
		"another new result":      {"corrects:" + entry, "a", "c", "c", 2},
		"another old result":      {"corrects:" + entry, "c", "b", "b", 2},
		"another release":         {"corrects:" + entry, "a", "a", "b", 1},
		"a conflict":              {"conflict:" + entry, "a", "b", "b", 0},
		"the releases both agree": {"conflict:" + entry, "a", "a", "b", 3},
	} {
		accepted, err := parseExceptions(tc.list)
		c := cell{"old", "put", "once"}
		got := compareCells(map[cell]string{c: tc.old, c.of(released): tc.latest, c.of(thisSource): tc.now}, accepted)
		if err != nil || len(got) != tc.complaints {
			t.Errorf("%s: got %q, %v; want %d complaints", name, got, err, tc.complaints)
		}
	}
}

func TestAnEntryNeedsAReason(t *testing.T) {
	readExceptions(t)
	for _, text := range []string{"job a b c", "corrects:\njob a b c", "corrects: x\n\njob a b c", "conflict: x\ntest a b c", "- a"} {
		if _, err := parseExceptions(text); err == nil {
			t.Errorf("no error for %q", text)
		}
	}
}
