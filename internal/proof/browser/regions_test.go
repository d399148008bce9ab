package browser

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

func TestALaboratoryWithRegions(t *testing.T) {
	urls := startLab(t, "nyc", "london", "tokyo")
	lab := urls[0]
	b := newTab(t, lab, 502, 503, 504)
	b.open("lab", "Laboratory")
	b.want(".map .link text", "70 ms|150 ms|150 ms")
	b.runStep("local")
	b.atLeast(b.numbers(".bars b.number", "data-value"), 0, 70, 150)

	b.open("lab?step=cities", "Laboratory")
	b.fill("#seconds", "5")
	b.runStep("cities")
	b.want("#value-after", "tea and coffee", "#counter-after", "8")
	b.await("#each-0 .bad", "failed: 50")
	b.await(".lags .legend", "tokyo: ")

	call(t, "PUT", urls[1]+"/kv/demo/greeting?w=all", "hello")
	b.open("key?bucket=demo&key=greeting", "Key")
	b.want("tbody b", "london|nyc|tokyo")
	b.look("key-regions")

	b.open("changes?action=drop-region&region=tokyo", "Changes")
	b.await(".page", "dunlin region drop tokyo")
	b.fill("#action", "join")
	b.fill("#node", "n10")
	b.press("#plan")
	b.await(".page", "dunlin serve --name n10 --region tokyo")
	b.look("changes-regions")

	call(t, "POST", lab+"/lab/cut?from=tokyo", "")
	b.open("", "Nodes")
	b.await("#verdict", "local reads and writes go on in london and nyc.")
	b.await("#regions .bad", "0 of 3")
	b.look("nodes-regions")
	if _, err := try("POST", lab+"/lab/cut?from=paris", ""); err == nil || !strings.Contains(err.Error(), "the regions nyc, london, tokyo") {
		t.Errorf("an unknown region: %v", err)
	}
}

// The sentence on top, for states that would take a real cluster minutes. n1 to n3 are in nyc, and n4 to n6 in tokyo.
func TestTheSentenceAboutRegions(t *testing.T) {
	var state atomic.Pointer[object]
	mux := http.NewServeMux()
	mux.Handle("/console/", http.StripPrefix("/console/", http.FileServer(http.Dir("../../../api/console/site"))))
	mux.HandleFunc("/cluster/", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(state.Load()) })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	b := newTab(t, server.URL)
	for i, c := range []struct {
		down []int
		lag  any
		want string
	}{
		{nil, 20, "All 6 members answer."},
		{nil, nil, "All 6 members answer; the lag of tokyo is not known yet."},
		{nil, 370, "tokyo may lack the writes of the last 6\u00a0min 10\u00a0s."},
		{[]int{2, 5}, 20, "n2 and n5 do not answer; reads and writes go on."},
		{[]int{4, 5}, 20, "n4 and n5 do not answer; all keys lack a majority of their replicas in tokyo."},
		{[]int{2, 4, 5, 6}, 20, "tokyo and n2 do not answer; local reads and writes go on in nyc."},
	} {
		var members []object
		for n := 1; n <= 6; n++ {
			members = append(members, object{
				"id": fmt.Sprint(n), "name": fmt.Sprint("n", n), "zone": "", "region": []string{"nyc", "tokyo"}[(n-1)/3], "state": "member",
				"alive": !slices.Contains(c.down, n), "partitions": 1,
			})
		}
		tokyo := object{"name": "tokyo", "copies": 3}
		if c.lag != nil {
			tokyo["lag_seconds"] = c.lag
		}
		state.Store(&object{ // both the overview and the ring
			"epoch": 1, "region": "nyc", "regions": []object{{"name": "nyc", "copies": 3}, tokyo}, "members": members,
			"n": 3, "partitions": 1, "owners": [][]int{{0, 3, 1, 4, 2, 5}},
		})
		if i == 0 {
			b.open("", "Nodes")
		}
		b.eval("void import('./cluster.js').then((m) => m.poll())")
		b.await("#verdict h1", c.want)
	}
}
