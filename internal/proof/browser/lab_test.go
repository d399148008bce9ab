package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// runStep runs the step that is open, and fails if it shows an error.
func (b *tab) runStep(name string) {
	b.t.Helper()
	b.eval("delete document.querySelector('#result').dataset.done")
	b.press("#run")
	b.await("#result[data-done]", "")
	if failure := b.text("#result > .notice.bad"); failure != "" {
		b.t.Fatal(failure)
	}
	b.look("lab-" + name)
}

// want compares the texts of elements, given as selector, text, ….
func (b *tab) want(pairs ...string) {
	b.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := b.text(pairs[i]); got != pairs[i+1] {
			b.t.Errorf("%s is %q, want %q", pairs[i], got, pairs[i+1])
		}
	}
}

// atLeast checks lower bounds only: a busy machine makes everything later.
func (b *tab) atLeast(got []float64, bounds ...float64) {
	b.t.Helper()
	for i, bound := range bounds {
		if len(got) != len(bounds) || got[i] < bound {
			b.t.Fatalf("%v, want at least %v", got, bounds)
		}
	}
}

func TestEachStepOfTheLaboratory(t *testing.T) {
	lab := startLab(t)[0]
	browser := newTab(t, lab, 404, 502, 503, 504)
	step := func(name string, f func(b *tab)) {
		t.Run(name, func(t *testing.T) {
			b := &tab{t, browser.ctx, lab}
			b.open("lab?step="+name, "Laboratory")
			f(b)
		})
	}
	step("copies", func(b *tab) {
		b.fill("#slider-W", "3")
		b.runStep("copies")
		b.atLeast(b.numbers(".lane:has(.c1)", "data-ms"), 80)
		b.atLeast(b.numbers(".lane:has(.c2), .answered", "data-ms"), 400, 400)
		if n := strings.Count(b.text(".words"), "on disk and acknowledged"); n != 3 {
			b.t.Errorf("%d copies are on disk: %s", n, b.text(".words"))
		}
	})
	step("distance", func(b *tab) {
		b.runStep("distance")
		b.atLeast(b.numbers(".bars b", "data-value"), 0, 70, 150)
	})
	step("stale", func(b *tab) {
		b.runStep("stale")
		// How many reads come within 75 ms depends on the machine. TestAReadCanMissAWrite does not.
		b.want("#with-session", "0 of 20", "#without-session", fmt.Sprint(b.eval("document.querySelectorAll('.marks .bad').length"), " of 20"))
	})
	step("quorums", func(b *tab) {
		b.await("#arithmetic .warn", "1 + 1 ≤ 3")
		b.want(".sets .both", "")
		b.runStep("quorums")
		b.await("#predicted", " %")
		b.fill("#slider-W", "2")
		b.fill("#slider-R", "2")
		b.await("#arithmetic .good", "2 + 2 > 3")
		b.want(".sets g:has(.both) .name", "n2")
		b.runStep("quorums-overlap")
		b.want("#measured", "0 %", "#predicted", "0 %")
	})
	step("split", func(b *tab) {
		b.runStep("split")
		b.want("#siblings-after", "tea and coffee", "#lww-after", "coffee", "#counter-after", "8", "#strong-after", "tea",
			"#strong-n1 .good, #counter-n3 .good", "accepted|accepted")
		b.await("#strong-n3 .bad", "refused: 50")
		b.want(".map .cut text", "✕ cut|✕ cut") // as during the writes
	})
	step("crash", func(b *tab) {
		b.runStep("crash")
		if len(b.numbers(".strip.c0 .failed", "data-ms")) == 0 || len(b.numbers(".strip.c1 span:not(.failed)", "data-ms")) == 0 {
			b.t.Errorf("the clients of n1 have noticed nothing, or the others wrote nothing: %s", b.text("#result"))
		}
	})
	step("agreement", func(b *tab) {
		b.runStep("agreement")
		b.want("#first-trips", "2", "#next-trips", "1")
		b.atLeast(b.numbers(".answered", "data-ms"), 140, 70)
		// On one scale, a millisecond of the first write is as wide as one of the next.
		b.eval(`window.scales = [...document.querySelectorAll('.scaled')].map((e) =>
			parseFloat(getComputedStyle(e.querySelector('.lane'), '::after').left) / e.querySelector('.answered').dataset.ms)`)
		if b.eval("Math.abs(scales[0] / scales[1] - 1) < 0.2") != "true" {
			b.t.Errorf("the time lines have %s pixels for a millisecond", b.eval("scales"))
		}
	})
	step("buttons", func(b *tab) {
		b.press("#cut-n3")
		b.await("#verdict", "n3 has not answered since ")
		b.want(".map .cut text", "✕ cut|✕ cut")
		b.look("lab-cut")
		b.press("#reset")
		b.await("#verdict", "All 3 members answer.")
	})
}

// An application developer uses the laboratory with curl.
func TestAReadCanMissAWrite(t *testing.T) {
	urls := startLab(t)
	lab, n1, n3 := urls[0], urls[1], urls[3]
	call(t, "POST", lab+"/lab/cut?from=n1,n2&to=n3&oneway=true", "")
	call(t, "PUT", n1+"/kv/demo/word?w=1", "hello")
	refused := func(status int, text, method, url string, headers ...string) {
		t.Helper()
		if _, err := try(method, url, "", headers...); err == nil || !strings.Contains(err.Error(), fmt.Sprint(": ", status, " ")) || !strings.Contains(err.Error(), text) {
			t.Errorf("%s %s: %v, want %d with %q", method, url, err, status, text)
		}
	}
	refused(404, "absent", "GET", n3+"/kv/demo/word?r=1")
	call(t, "POST", lab+"/lab/heal", "")
	poll.Eventually(t, patience, "n3 has the key", func() error {
		_, err := try("GET", n3+"/kv/demo/word?r=1", "")
		return err
	})

	refused(400, "from is missing", "POST", lab+"/lab/cut")
	refused(400, "n1 to n3", "POST", lab+"/lab/cut?from=n1,n7")
	refused(400, "on both sides", "POST", lab+"/lab/cut?from=n1&to=n2,n1")
	refused(400, "rtt=70ms", "POST", lab+"/lab/delay?from=n1&rtt=70")
	refused(400, "form", "POST", lab+"/lab/cut?form=n1")
	refused(400, "is running", "POST", lab+"/lab/nodes/n1/start")
	refused(404, "POST /lab/delay", "GET", lab+"/lab/cut")
	refused(404, "no such path", "GET", lab+"/lab/via/n1/lab/")
	refused(403, "another site", "POST", n1+"/lab/nodes/n1/kill", "Sec-Fetch-Site", "cross-site")
	refused(400, "begins with lab", "GET", lab+"/lab/copies?bucket=demo&key=word")
	refused(400, "n1 to n3", "POST", lab+"/lab/nodes/n7/wipe")
	if state := call(t, "GET", lab+"/lab/", ""); !strings.Contains(state, `"links":[]`) || strings.Count(state, "running") != 3 {
		t.Errorf("after the refusals: %s", state)
	}
	call(t, "POST", lab+"/lab/nodes/n2/freeze", "") // dev stops all the same
}
