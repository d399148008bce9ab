package epochs

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/ring"
)

func TestWhenAVoteMayBeSkipped(t *testing.T) {
	for _, c := range []struct {
		members, dead, named string
		lineages             int
		refusal              string
	}{
		{"abc", "c", "c", 0, ""},
		{"abcde", "de", "d,e", ring.MaxLineages - 1, ""},
		{"abc", "c", "c", ring.MaxLineages, "all of its 64"},
		{"ab", "b", "b", 0, "--force"},
		{"abcd", "cd", "c,d", 0, "--force"},
		{"abcd", "d", "d", 0, "wait a few seconds"},
		{"abcde", "de", "d", 0, "needs an answer from e"},
	} {
		l, p := founded(c.members), planner("a", c.dead)
		for i := range c.lineages {
			l.Lineages = append(l.Lineages, [16]byte{1, byte(i)})
		}
		s := after(t, First(l), p, Request{Action: ActionRemove, Node: c.named})
		err := MaySkipVote(s.Layouts[:1], *s.Newest(), p.Alive)
		if errors.Is(err, ErrRequest) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestWhichReplacementsRiskDefaultWrites(t *testing.T) {
	for _, c := range []struct {
		n, bucketN int
		west, dead string // a is the one to replace
		want       bool
	}{
		{n: 1, dead: "ab"},
		{n: 2, dead: "ab"},
		{n: 3, dead: "a"},
		{n: 3, dead: "ab", want: true},
		{n: 2, bucketN: 3, dead: "ab", want: true},
		{n: 3, bucketN: 1, dead: "a"},
		{n: 4, dead: "ab"},
		{n: 5, dead: "abc", want: true},
		{n: 3, west: "def", dead: "ab", want: true},
		{n: 3, west: "def", dead: "ade"},
	} {
		l := founded("abcdef")
		l.N, l.Partitions = c.n, 256
		for i, m := range l.Members {
			if strings.Contains(c.west, m.Name) {
				l.Members[i].Region = "west"
			}
		}
		l, err := l.Next(ring.Change{BucketN: map[string]int{"b": c.bucketN}})
		if err != nil {
			t.Fatal(err)
		}
		r, err := ring.New(l, l.N)
		if err != nil {
			t.Fatal(err)
		}
		if got := RisksDefaultWrites([]*ring.Ring{r}, id("a"), planner("f", c.dead).Alive); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}
