package workload

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/checker"
)

// A key that is worn out is left alone, and is still judged.
func TestKeysWearOut(t *testing.T) {
	c := &Workload{opt: Options{Keys: 2, Bucket: "b", LWW: "l", Wear: 3}, slots: make([]slot, 2)}
	var names []string
	for range 7 {
		names = append(names, c.use(1))
	}
	if want := []string{"k001", "k001", "k001", "k001.1", "k001.1", "k001.1", "k001.2"}; !slices.Equal(names, want) {
		t.Errorf("%q, want %q", names, want)
	}
	if c.Key(0) != "k000" || c.Key(1) != "k001.2" {
		t.Errorf("now %s and %s", c.Key(0), c.Key(1))
	}
	if got := c.Places(); len(got) != 8 || !slices.Contains(got, [2]string{"b", "k001.1"}) || !slices.Contains(got, [2]string{"l", "k001.2"}) {
		t.Errorf("%v", got)
	}
	c = &Workload{opt: Options{Keys: 1, Bucket: "b"}, slots: make([]slot, 1)}
	for range 1000 {
		c.use(0)
	}
	if len(c.Places()) != 1 {
		t.Errorf("%d keys, though they are to stay", len(c.Places()))
	}
}

// A listing of several pages is read to its end, and one key too many or too few is a breach.
func TestListingOfPages(t *testing.T) {
	var all []string
	live := map[string]bool{}
	for i := range 2500 {
		all = append(all, fmt.Sprintf("k%04d", i))
		live[all[i]] = true
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from, _ := slices.BinarySearch(all, r.URL.Query().Get("after")+"\x00")
		keys, next := all[from:min(from+1000, len(all))], ""
		if from+1000 < len(all) {
			next = keys[len(keys)-1]
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"keys": keys, "next": next})
	}))
	defer s.Close()
	c := &Workload{opt: Options{Nodes: []Node{{Name: "n1", URL: func() string { return s.URL }}}}, history: &checker.History{}}
	if err := c.list(s.Client(), "b", live); err != nil {
		t.Errorf("%.200s", err)
	}
	delete(live, "k2400")
	if c.list(s.Client(), "b", live) == nil {
		t.Error("a deleted key was listed, and nobody noticed")
	}
	live["k2400"], live["k2500"] = true, true
	if c.list(s.Client(), "b", live) == nil {
		t.Error("a key is missing, and nobody noticed")
	}
}

// A key of which some hold a tombstone still, a longer clock or a damaged copy, is looked at again; one of which some hold another value is not.
func TestAKeyThatIsBeingReapedOrHealedIsLookedAtAgain(t *testing.T) {
	type copied struct {
		Found, Damaged, Deleted bool
		Digest                  string
		Siblings                []string `json:",omitempty"`
	}
	type replica struct {
		Role string
		Copy copied
	}
	for name, c := range map[string]struct {
		first, other copied
		again        bool
	}{
		"a tombstone":     {copied{Found: true, Deleted: true, Digest: "d"}, copied{}, true},
		"damaged":         {copied{Found: true, Damaged: true}, copied{}, true},
		"a value":         {copied{Found: true, Digest: "d"}, copied{}, false},
		"a longer clock":  {copied{Found: true, Digest: "d", Siblings: []string{"x"}}, copied{Found: true, Digest: "e", Siblings: []string{"x"}}, true},
		"another sibling": {copied{Found: true, Digest: "d", Siblings: []string{"x"}}, copied{Found: true, Digest: "e", Siblings: []string{"y"}}, false},
	} {
		asked := 0
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			rs := []replica{{"primary", copied{}}, {"primary", copied{}}}
			if asked++; asked == 1 {
				rs[0].Copy, rs[1].Copy = c.other, c.first
			}
			_ = json.NewEncoder(w).Encode(map[string]any{"Agree": asked > 1, "Replicas": rs})
		}))
		err := new(Workload).patiently(func() error {
			_, err := Inspect(s.Client(), s.URL, "b", "k")
			return err
		})
		if (asked == 2) != c.again || (err == nil) != c.again {
			t.Errorf("%s: asked %d times, %v", name, asked, err)
		}
		s.Close()
	}
}

// Where nobody knows what is left, nothing is said to be lost; what was seen to be broken is.
func TestAbandonedRunsAreJudgedByWhatWasSeen(t *testing.T) {
	h := &checker.History{Options: checker.Options{N: 3}}
	c := &Workload{opt: Options{Keys: 2, Bucket: "b"}, slots: make([]slot, 2), history: h}
	h.Record(&checker.Operation{Kind: checker.Put, Bucket: "b", Key: "k000", Value: "v", Outcome: checker.Acked, Start: 1, End: 2})
	if got := h.Judge(); len(got) != 1 || got[0].Rule != checker.Lost {
		t.Errorf("before: %v", got)
	}
	c.Abandon()
	if got := h.Judge(); len(got) != 0 {
		t.Errorf("abandoned: %v", got)
	}
	h.Record(&checker.Operation{Kind: checker.Get, Bucket: "b", Key: "k001", Got: []string{"x"}, Outcome: checker.Acked, Start: 1, End: 2})
	if got := h.Judge(); len(got) != 1 || got[0].Rule != checker.Invented {
		t.Errorf("invented: %v", got)
	}
}
