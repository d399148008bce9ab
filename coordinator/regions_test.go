package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/model/quorum"
	"github.com/dunlindb/dunlin/internal/model/session"
	"github.com/dunlindb/dunlin/internal/peer"
	"github.com/dunlindb/dunlin/internal/proof/peernet"
	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/vclock"
)

var cities = []string{"nyc", "london", "tokyo"}

// newCities makes a world with four nodes in each city: 0 to 3 in nyc, 4 to 7 in london, 8 to 11 in tokyo.
func newCities(t testing.TB) *world {
	var regions []string
	for _, city := range cities {
		regions = append(regions, city, city, city, city)
	}
	return newWorldOf(t, 16, regions)
}

func (n *testNode) region() string { return n.w.first.RegionOf(n.id) }

// in returns the primaries of a key in a region, and the region's fallback.
func (w *world) in(region, key string) (own []*testNode, other *testNode) {
	for _, n := range w.nodes {
		switch {
		case n.region() != region:
		case w.ring.IsPrimary(w.ring.Partition("b", key), n.id):
			own = append(own, n)
		default:
			other = n
		}
	}
	return own, other
}

// betweenRegions gives all calls between regions a fault.
func (w *world) betweenRegions(f fault) {
	w.setFault(func(from, to int, _ string) *fault {
		if w.nodes[from].region() == w.nodes[to].region() {
			return nil
		}
		return &f
	})
}

// farCalls returns the calls between regions since the last takeCalls, except pings and replica writes.
func (w *world) farCalls() (out []string) {
	for _, call := range w.takeCalls() {
		var from, to int
		var endpoint string
		if _, err := fmt.Sscanf(call, "%d>%d %s", &from, &to, &endpoint); err != nil {
			w.t.Fatal(err)
		}
		if w.nodes[from].region() != w.nodes[to].region() && endpoint != EndpointMerge && endpoint != EndpointPing {
			out = append(out, call)
		}
	}
	return out
}

func localPut(key string, write vclock.Write) PutRequest {
	return PutRequest{Key: key, Write: write, W: quorum.Local, DW: quorum.AsW, R: quorum.Local, Sloppy: true}
}

func wantQuorumError(t *testing.T, err error, text string) {
	t.Helper()
	if _, ok := errors.AsType[*peer.QuorumError](err); !ok || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a QuorumError with %q", err, text)
	}
}

// localRequests makes one request of each kind through a node, with keys of its own.
func localRequests(t *testing.T, w *world, n *testNode, prefix string) {
	t.Helper()
	put := func(req PutRequest) PutResult {
		t.Helper()
		res, err := w.put(n, req)
		if err != nil || res.N != 3 || res.Acks < 2 {
			t.Fatalf("%s: %d of %d, %v", req.Key, res.Acks, res.N, err)
		}
		return res
	}
	put(localPut(prefix+"plain", value("v")))
	put(localPut(prefix+"gone", value("v")))
	put(localPut(prefix+"gone", vclock.Write{Deleted: true}))
	once := localPut(prefix+"once", vclock.Write{Value: []byte("v"), ID: clientID(1), LastWriteWins: true})
	if put(once).Repeated || !put(once).Repeated {
		t.Error("only the second attempt is a repetition")
	}
	// The context is short, and names a write that no node here has.
	short := localPut(prefix+"short", value("v"))
	short.HasContext, short.Write.Context.Vector = true, vclock.VersionVector{{Actor: vclock.Actor{Node: w.nodes[11].id}, Counter: 1}}
	for i := 0; !short.Write.Context.MayBeShort(); i++ {
		short.Write.Context.IDs = append(short.Write.Context.IDs, clientID(byte(i+2)))
	}
	put(short)
	add := increment(1)
	add.Key, add.W, add.R = prefix+"count", quorum.Local, quorum.Local
	for _, want := range []string{"1", "2"} {
		if res, err := w.change(n, add); err != nil || typedValue(res.Object) != want {
			t.Fatalf("counter %q, %v", typedValue(res.Object), err)
		}
	}
	if got, err := w.get(n, prefix+"plain", quorum.Local); err != nil || got.N != 3 || !slices.Equal(values(got.Object), []string{"v"}) {
		t.Fatalf("read %+v, %v", got, err)
	}
	page, err := n.c.List(t.Context(), ListRequest{Bucket: "b", Prefix: prefix, Limit: 10, R: quorum.Local})
	if want := []string{prefix + "count", prefix + "once", prefix + "plain", prefix + "short"}; err != nil || !slices.Equal(page.Keys, want) {
		t.Fatalf("listed %q, %v", page.Keys, err)
	}
}

func TestLocalRequestsWaitForNoOtherRegion(t *testing.T) {
	for name, f := range map[string]fault{
		"slow": {Delay: 150 * time.Millisecond}, "cut off": {Lost: true}, "dead": {Down: true}, "overloaded": {Err: peernet.ErrStopping},
		"answers are lost": {Delay: 5 * time.Second, Broken: true},
	} {
		for _, oneDown := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", a neighbour down: ", oneDown), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newCities(t)
					w.setFault(func(from, to int, _ string) *fault {
						switch {
						case from/4 != to/4:
							return &f
						case oneDown && to == 3:
							return &fault{Down: true}
						}
						return nil
					})
					for round := range 2 { // before and after far nodes are suspected
						began := time.Now()
						for i, n := range w.nodes[:3] {
							localRequests(t, w, n, fmt.Sprint(round, i))
						}
						if took := time.Since(began); took > 0 {
							t.Errorf("round %d waited %v", round, took)
						}
						far := slices.DeleteFunc(w.farCalls(), func(call string) bool { return strings.HasSuffix(call, EndpointHint) })
						if len(far) > 0 {
							t.Errorf("round %d asked other regions: %v", round, far)
						}
						time.Sleep(6 * time.Second)
					}
				})
			})
		}
	}
}

func TestALocalWriteReachesAllRegionsInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		w.betweenRegions(fault{Delay: 150 * time.Millisecond})
		_, other := w.in("nyc", "k")
		req := localPut("k", value("v"))
		req.Trace = peer.NewTrace()
		if res, err := w.put(other, req); err != nil || res.Late < 6 {
			t.Fatalf("late %d, %v", res.Late, err)
		}
		if !slices.ContainsFunc(req.Trace.Events(), func(e peer.TraceEvent) bool { return e.Kind == "send" && e.Detail == "region tokyo" }) {
			t.Errorf("the trace names no region: %v", req.Trace.Events())
		}
		time.Sleep(time.Second)
		all, err := other.c.Explain(t.Context(), "b", "k")
		if err != nil {
			t.Fatal(err)
		}
		copies := map[string]int{}
		for _, x := range all {
			if x.Copy.Found {
				copies[x.Region]++
			}
		}
		if fmt.Sprint(copies) != "map[london:3 nyc:3 tokyo:3]" {
			t.Errorf("copies: %v", copies)
		}
	})
}

// Two primaries of nyc and all of tokyo store the write, and one of london.
func TestWhichPrimariesAWriteCounts(t *testing.T) {
	for _, tc := range []struct {
		w, dw, pw int
		want      string // in the error; "": none
	}{
		{quorum.Local, quorum.AsW, 2, ""},
		{quorum.Local, quorum.Local, quorum.Majority, ""},
		{quorum.Majority, quorum.AsW, 0, ""},
		{6, 0, quorum.Local, ""},
		{quorum.Local, 0, 3, "pw=3 of N=3, acked 2: in region nyc,"},
		{quorum.Local, quorum.All, 0, "dw=3 of N=3, acked 2: in region nyc,"},
		{quorum.Each, 0, 0, "w=2 of N=3, acked 1: in region london,"},
		{quorum.Local, quorum.Each, 0, "dw=2 of N=3, acked 1: in region london,"},
		{1, 0, quorum.Each, "pw=2 of N=3, acked 1: in region london,"},
		{7, 0, quorum.Local, "w=7 of N=9, acked 6: too few"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newCities(t)
			nyc, other := w.in("nyc", "k")
			london, _ := w.in("london", "k")
			w.setFault(func(_, to int, endpoint string) *fault {
				if slices.Contains([]*testNode{nyc[2], london[1], london[2]}, w.nodes[to]) && endpoint != EndpointPing {
					if endpoint == EndpointMerge {
						return &fault{Delay: 100 * time.Millisecond, Broken: true} // after all others have answered
					}
					return &fault{Err: peernet.ErrStopping}
				}
				return nil
			})
			_, err := w.put(other, PutRequest{Key: "k", Write: value("v"), W: tc.w, DW: tc.dw, PW: tc.pw})
			if tc.want != "" {
				wantQuorumError(t, err, tc.want)
			} else if err != nil {
				t.Errorf("%+v: %v", tc, err)
			}
		})
	}
}

func TestNumbersBesideEachCountAllRegions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		_, other := w.in("nyc", "k")
		london, _ := w.in("london", "k")
		w.setFault(func(_, to int, endpoint string) *fault {
			if w.nodes[to] == london[0] && endpoint == EndpointMerge {
				return &fault{Delay: 100 * time.Millisecond, Broken: true}
			}
			return nil
		})
		if _, err := w.put(other, PutRequest{Key: "k", Write: value("v"), W: quorum.Each, DW: 6, PW: 8}); err != nil {
			t.Errorf("dw=6 and pw=8 with eight primaries: %v", err)
		}
		_, err := w.put(other, PutRequest{Key: "k", Write: value("v"), W: quorum.Each, PW: 9})
		wantQuorumError(t, err, "pw=9 of N=9")
	})
}

func TestWhichPrimariesAReadCounts(t *testing.T) {
	w := newCities(t)
	for _, tc := range []struct {
		from  string
		r, pr int
		want  string
	}{
		{"nyc", quorum.Local, 0, "nyc 2 0 of 3"},
		{"nyc", quorum.Local, quorum.All, "nyc 2 3 of 3"},
		{"nyc", 1, quorum.Local, "nyc 1 2 of 3"},
		{"nyc", 2, 0, " 2 0 of 9"},
		{"nyc", quorum.Majority, quorum.Local, " 5 8 of 9"},
		{"nyc", quorum.Each, 0, " 8 0 of 9"},
		{"nyc", quorum.Local, quorum.Each, " 8 8 of 9"},
		{"paris", quorum.Local, quorum.Local, " 5 5 of 9"}, // a region without copies
		{"", quorum.Local, 0, " 8 0 of 9"},                 // a node that is no member
	} {
		q := quorum.InRegion(tc.from).Read(w.ring, 0, tc.r, tc.pr)
		if got := fmt.Sprintf("%s %d %d of %d", q.Region, q.R, q.PR, len(q.Primaries)); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

// With too few nodes in its region, a local request fails although the other regions could answer. A number may use them.
func TestALocalRequestTakesNoDetour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		own, other := w.in("nyc", "k")
		if _, err := w.put(other, PutRequest{Key: "k", Write: value("v"), W: quorum.All}); err != nil {
			t.Fatal(err)
		}
		w.takeCalls()
		w.setFault(func(_, to int, _ string) *fault {
			if slices.Contains(own, w.nodes[to]) {
				return &fault{Down: true}
			}
			return nil
		})
		_, err := w.put(other, localPut("k", value("x")))
		wantQuorumError(t, err, "w=2 of N=3, acked 0: in region nyc, too few")
		_, err = other.c.Get(t.Context(), GetRequest{Bucket: "b", Key: "k", R: quorum.Local, Sloppy: true})
		wantQuorumError(t, err, "r=2 of N=3, acked 0: in region nyc, too few")
		_, err = other.c.List(t.Context(), ListRequest{Bucket: "b", Limit: 5, R: quorum.Local})
		wantQuorumError(t, err, "r=2 of N=3, acked 0: in region nyc, too few")
		if far := w.farCalls(); len(far) > 0 {
			t.Errorf("other regions were asked: %v", far)
		}
		if got, err := w.get(other, "k", 2); err != nil || !slices.Equal(values(got.Object), []string{"v"}) {
			t.Errorf("r=2: %q, %v", values(got.Object), err)
		}
		if _, err := w.put(other, PutRequest{Key: "k", Write: value("x"), W: 2}); err != nil {
			t.Errorf("w=2: %v", err)
		}
	})
}

// Far nodes were never measured, and so look fastest.
func TestOtherRequestsTryNearNodesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		own, other := w.in("tokyo", "k")
		for _, n := range own {
			other.c.peers.Latency.Add(n.id, 50*time.Millisecond)
		}
		if _, err := w.put(other, PutRequest{Key: "k", Write: value("v"), W: quorum.All}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.get(other, "k", 3); err != nil {
			t.Fatal(err)
		}
		if far := w.farCalls(); len(far) > 0 {
			t.Errorf("other regions were asked: %v", far)
		}
	})
}

func TestALocalReadHedgesAndRepairsInItsRegion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		own, _ := w.in("nyc", "k")
		w.setFault(func(int, int, string) *fault { return &fault{Err: peernet.ErrStopping} })
		if _, err := w.put(own[0], PutRequest{Key: "k", Write: value("v"), W: 1}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		w.takeCalls()
		w.setFault(func(int, int, string) *fault { return &fault{Delay: 100 * time.Millisecond} })
		if _, err := w.get(own[0], "k", quorum.Local); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		calls := strings.Join(w.takeCalls(), ",") + ","
		for _, n := range w.nodes[4:] {
			if strings.Contains(calls, fmt.Sprintf(">%d ", n.index)) {
				t.Errorf("node %d was called: %s", n.index, calls)
			}
		}
		if strings.Count(calls, EndpointRead) != 2 || len(own[1].values("k"))+len(own[2].values("k")) == 0 {
			t.Errorf("no hedge, or no repair: %s", calls)
		}
	})
}

// One primary of london is down, and all of tokyo. So tokyo gets no hint.
func TestAStandInIsOfItsPrimarysRegion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		nyc, _ := w.in("nyc", "k")
		london, standIn := w.in("london", "k")
		for _, n := range append(london[:1:1], w.nodes[8:]...) {
			w.setDown(n, true)
		}
		if _, err := w.put(nyc[0], localPut("k", value("v"))); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for _, n := range w.nodes {
			if n != standIn && len(n.hints) > 0 {
				t.Errorf("node %d in %s has a hint", n.index, n.region())
			}
		}
		if len(standIn.hints) != 1 || w.hinted(london[0], "k") != 1 {
			t.Errorf("london's fallback has hints for %d nodes", len(standIn.hints))
		}
	})
}

func TestGossipCountsOnlyForFarMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		for _, n := range w.nodes {
			w.setDown(n, true)
		}
		localRequests(t, w, w.nodes[0], "")
		_, err := w.put(w.nodes[0], PutRequest{Key: "k", Write: value("v"), W: quorum.Each})
		wantQuorumError(t, err, "in region london, too few replicas of the key are alive")
	})
}

func TestAFarMemberHasLongerForAPing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		nyc, _ := w.in("nyc", "k")
		tokyo, _ := w.in("tokyo", "k")
		w.setFault(func(_, to int, _ string) *fault {
			if w.nodes[to] == nyc[1] || w.nodes[to] == tokyo[0] {
				return &fault{Delay: 1900 * time.Millisecond}
			}
			return nil
		})
		if _, err := w.put(nyc[0], localPut("k", value("v"))); err != nil {
			t.Fatal(err)
		}
		time.Sleep(1800 * time.Millisecond)
		if peers := nyc[0].c.peers; peers.Alive(nyc[1].id) || !peers.Alive(tokyo[0].id) {
			t.Errorf("alive: near %v, far %v", peers.Alive(nyc[1].id), peers.Alive(tokyo[0].id))
		}
		w.setFault(nil)
		time.Sleep(5 * time.Second)
	})
}

// A client writes in tokyo, and reads in nyc before the write has arrived. London stays cut off.
func TestASessionLeavesItsRegionOnlyForAMissingWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCities(t)
		w.betweenRegions(fault{Err: peernet.ErrStopping})
		res, err := w.put(w.nodes[8], localPut("k", value("v")))
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		seen := session.NameOfDot(res.Object.Siblings[0].Dot)
		seen.Late = res.Late
		read := func(n *testNode) (GetResult, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			return n.c.Get(ctx, GetRequest{Bucket: "b", Key: "k", R: quorum.Local, Sloppy: true, Seen: []session.Name{seen}, Hears: session.One, noRepair: true})
		}
		w.takeCalls()
		if _, err := read(w.nodes[9]); err != nil || len(w.farCalls()) > 0 {
			t.Errorf("in tokyo: %v, or other regions were asked", err)
		}
		_, err = read(w.nodes[0])
		wantQuorumError(t, err, "")
		w.setFault(func(_, to int, _ string) *fault {
			if w.nodes[to].region() == "london" {
				return &fault{Lost: true}
			}
			return nil
		})
		for _, n := range w.nodes[:4] {
			if got, err := read(n); err != nil || got.Degraded || !slices.Equal(values(got.Object), []string{"v"}) {
				t.Errorf("through node %d: %+v, %v", n.index, got, err)
			}
		}
		w.setFault(nil)
		for want, atLeast := range []int{2, seen.Late + 1} { // in this order: the second listing repairs nyc
			page, err := w.nodes[0].c.List(t.Context(), ListRequest{Bucket: "b", Limit: 5, R: quorum.Local, AtLeast: atLeast})
			if err != nil || len(page.Keys) != want {
				t.Errorf("at least %d: listed %q, %v", atLeast, page.Keys, err)
			}
		}
	})
}

// A node of an earlier release knows neither word, and ignores unknown flags.
func TestLocalAndEachTravelAsQuorum(t *testing.T) {
	words := []int{quorum.Local, quorum.Each, quorum.Majority, 1}
	for i := range 256 {
		req := PutRequest{Bucket: "b", Key: "k", W: words[i%4], DW: words[i/4%4], PW: words[i/16%4], R: words[i/64]}
		m := putMessage{req: req}
		body := m.encode(testScope("b", "k"))
		got, err := decodePut(body, testScope)
		if g := got.req; err != nil || g.W != req.W || g.DW != req.DW || g.PW != req.PW || g.R != req.R {
			t.Fatalf("%+v became %+v, %v", req, g, err)
		}
		d := wire.NewDecoder(body)
		open(d, 16)
		_, _, _, _, _ = d.Uint(), d.Uint(), d.String(maxBucket), d.String(maxKey), d.Uint()
		for range 4 {
			if k := d.Int(); k != quorum.Majority && k != 1 {
				t.Fatalf("%+v has %d on the wire", req, k)
			}
		}
	}
}

func TestWithOneRegionLocalAndEachAreQuorum(t *testing.T) {
	outcome := func(word int) (out string) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorldOf(t, 16, slices.Repeat([]string{"nyc"}, 4))
			own, other := w.primaries("k")
			for down := range 3 {
				for _, n := range own[:down] {
					w.setDown(n, true)
				}
				res, putErr := w.put(other, PutRequest{Key: "k", Write: value("v"), W: word, DW: word, PW: word})
				got, getErr := w.get(other, "k", word)
				out += fmt.Sprintln(res.N, putErr, got.Acks, got.N, getErr)
			}
		})
		return out
	}
	want := outcome(quorum.Majority)
	if local, each := outcome(quorum.Local), outcome(quorum.Each); local != want || each != want || strings.Contains(want, "region") {
		t.Errorf("quorum:\n%slocal:\n%seach:\n%s", want, local, each)
	}
}
