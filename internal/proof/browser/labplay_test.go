package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// reduceMotion makes the page believe that its reader wants no animations.
func (b *tab) reduceMotion() {
	b.t.Helper()
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-reduced-motion", Value: "reduce"}}}
	if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, media); err != nil {
		b.t.Fatal(err)
	}
}

// rewind steps back through the replay until its subtitle contains a text.
func (b *tab) rewind(text string) {
	b.t.Helper()
	for !strings.Contains(b.text("#subtitle"), text) {
		if b.eval("document.querySelector('#moment').value") == "0" {
			b.t.Fatalf("no moment of the replay says %q", text)
		}
		b.press("#earlier")
	}
}

// runUntil repeats the open step until its result contains the texts.
func (b *tab) runUntil(texts ...string) {
	b.t.Helper()
	poll.Eventually(b.t, patience, "a run has the result", func() error {
		b.eval("delete document.querySelector('#result').dataset.done")
		b.press("#run")
		b.await("#result[data-done]", "")
		for _, text := range texts {
			if result := b.text("#result"); !strings.Contains(result, text) {
				return fmt.Errorf("the result lacks %q: %s", text, result)
			}
		}
		return nil
	})
}

// awaitWhole waits until a write through each node reaches all nodes.
func awaitWhole(t *testing.T, nodes []string) {
	t.Helper()
	for _, url := range nodes {
		poll.Eventually(t, patience, url+" reaches all nodes", func() error {
			_, err := try("PUT", url+"/kv/lab/whole?w=all&replace=true", "")
			return err
		})
	}
}

func TestAReaderPlaysInTheLaboratory(t *testing.T) {
	urls := startLab(t)
	lab := urls[0]
	browser := newTab(t, lab, 404, 502, 503, 504)
	step := func(title, name string, f func(b *tab)) {
		t.Run(title, func(t *testing.T) {
			call(t, "POST", lab+"/lab/reset", "")
			awaitWhole(t, urls[1:])
			b := &tab{t, browser.ctx, lab}
			b.open("lab?step="+name, "Laboratory")
			f(b)
		})
	}
	step("the replay", "copies", func(b *tab) {
		call(b.t, "POST", lab+"/lab/delay?from=n1&to=n2&rtt=300ms", "") // the step leaves the reader's delay alone
		b.reduceMotion()
		b.fill("#slider-W", "1")
		b.runUntil("Nobody waited for n2", "Nobody waited for n3") // a busy n1 may be slower than the others
		b.want("#play", "Replay", ".map .link text", "300 ms|400 ms", ".map .holds", "“hello”|“hello”|“hello”")
		b.rewind("n1 sends a copy to n2 and n3")
		b.want(".map .message", "copy|copy", ".map .holds", "“hello”|nothing|nothing")
		b.press("#play")
		b.await(".map [data-node=n3] .holds", "“hello”")
		b.press("#view-now")
		b.want(".map .link text", "300 ms")
	})
	step("a forwarded write", "copies", func(b *tab) {
		b.eval(`import('./lab/film.js').then(({ filmOf }) => { document.querySelector('#result').textContent = filmOf({
			title: '', node: 'n1', request: 'write', status: 200,
			trace: [['n4', 'forward'], ['n4', 'mint'], ['n5', 'send'], ['n5', 'answer', 'fsynced'], ['n4', 'result']]
				.map(([node, kind, detail], us) => ({ us, node, kind, detail })),
		}).messages.map((m) => m.from + '>' + m.to).join(' '); })`)
		b.await("#result", "n1>n4 n4>n5 n4>n1 you>n1 n1>you")
	})
	step("a stale copy", "repair", func(b *tab) {
		b.runUntil("This is read repair") // anti-entropy may be faster than the read
		b.look("lab-repair")
		b.want("#written-n1, #written-n3", "“coffee”|“tea”", "#read-n3", "“coffee”")
	})
	step("the free mode", "free", func(b *tab) {
		b.press("#cut-n3")
		b.await("#replicas", "cut off")
		b.fill("#slider-W", "1")
		b.runStep("free")
		b.await("#holds-n1", "“tea”")
		b.await("#holds-n3", "nothing")
		b.fill("#node", "n3")
		b.fill("#value", "<b>coffee")
		b.runStep("free-apart")
		b.await("#holds-n3", "“<b>coffee”")
		b.press("#cut-n3")
		awaitWhole(b.t, urls[1:])
		b.fill("#slider-R", "3")
		b.press("#second")
		b.await("#result[data-done]", "n3 has read “<b>coffee” + “tea”")
		b.await("#holds-n2", "“<b>coffee” + “tea”")
	})
	step("a sick node", "free", func(b *tab) {
		b.press("#disk-n3")
		b.await("body", "The disk of n3 is stalled.")
		b.runStep("free-stalled")
		b.await("#holds-n1", "“tea”")
		b.press("#disk-n3")
		b.press("#clock-n2")
		b.await("body", "n2 reports: clock contradicted: this machine's clock is 40m0s ahead")
		b.want("#disk-n3, #clock-n2", "Set the clock right|Stall the disk")
	})
	step("own faults stay", "copies", func(b *tab) {
		b.press("#life-n3")
		b.await(".map .stopped", "n3")
		b.fill("#slider-W", "3")
		b.runStep("own-fault")
		b.await("#result .warn", "The write has failed with 50")
		b.want("#own-faults", "With your faults: n3 is stopped.", ".map .stopped .caption", "stopped")
		if state := call(b.t, "GET", lab+"/lab/", ""); !strings.Contains(state, "stopped") || !strings.Contains(state, `"links":[]`) {
			b.t.Errorf("the reader's fault has ended, or the step's have not: %s", state)
		}
	})
	t.Run("a lost disk", func(t *testing.T) {
		call(t, "POST", lab+"/lab/cut?from=n2", "")
		b := &tab{t, browser.ctx, lab}
		b.open("lab?step=disk", "Laboratory")
		b.press("#run")
		b.await("#result[data-done]", "This step needs all nodes and links")
		b.press("#reset-and-run")
		b.await("#go", "Wipe")
		b.want("#keys-n3", "60 of 60")
		call(t, "POST", lab+"/lab/nodes/n2/freeze", "")
		b.press("#go")
		b.await("#result", "n3 keeps its disk while n2 is frozen.")
		call(t, "POST", lab+"/lab/nodes/n2/thaw", "")
		awaitWhole(t, urls[1:])
		b.press("#go")
		b.await("#go", "Replace")
		b.want("#keys-n3", "wiped", "#read-on", "60 of 60")
		b.look("lab-wiped")
		call(t, "POST", lab+"/lab/cut?from=n2&to=n3", "")
		b.press("#go")
		b.await("#result", "Your faults may hold the replacement up: n2–n3 is cut.")
		call(t, "POST", lab+"/lab/heal", "")
		b.await("#result[data-done]", "Nobody restored a backup")
		b.want("#keys-n3", "60 of 60")
		b.look("lab-filled")
		call(t, "POST", lab+"/lab/nodes/n3/kill", "") // the replacement restarts like any member
		call(t, "POST", lab+"/lab/nodes/n3/start", "")
		awaitWhole(t, urls[1:])
	})
}

// A reader stops dev while a disk is wiped, and comes back later. Two restarted nodes could not agree on a replacement.
func TestAWipedNodeComesBackWithTheNextDev(t *testing.T) {
	dir, base := t.TempDir(), freeBase(t)
	url := func(i int) string { return fmt.Sprint("http://127.0.0.1:", base+i) }
	dev := func(t *testing.T, flags ...string) {
		run(t, nil, append([]string{"dev", "--dir", dir, "--port-base", fmt.Sprint(base), "--wait", "2m"}, flags...)...)
		awaitWhole(t, []string{url(1), url(2), url(3)})
	}
	t.Run("wipe", func(t *testing.T) {
		dev(t, "--lab")
		call(t, "PUT", url(1)+"/kv/lab/word?w=3", "hello")
		if state := call(t, "POST", url(0)+"/lab/nodes/n3/wipe", ""); !strings.Contains(state, `"state":"stopped","wiped":true`) {
			t.Errorf("after the wipe: %s", state)
		}
		if _, err := try("POST", url(0)+"/lab/nodes/n2/wipe", ""); err == nil || !strings.Contains(err.Error(), "n2 keeps its disk") {
			t.Errorf("a second wipe: %v", err)
		}
		if _, err := os.Stat(filepath.Join(dir, "n3")); !os.IsNotExist(err) {
			t.Errorf("the directory of n3: %v", err)
		}
		if held := call(t, "GET", url(0)+"/lab/copies?bucket=lab&key=word", ""); strings.Count(held, `"word":["hello"]`) != 2 {
			t.Errorf("the copies: %s", held)
		}
	})
	t.Run("come back", func(t *testing.T) {
		dev(t)
		call(t, "GET", url(3)+"/kv/lab/word?r=3", "")
	})
}
