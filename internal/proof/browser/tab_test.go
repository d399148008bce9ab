package browser

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// tab is a page of a browser. The test fails if the page writes a console message, throws, or asks another origin.
type tab struct {
	t    *testing.T
	ctx  context.Context
	base string
}

// newBrowser prepares a browser that resolves no name.
func newBrowser(t *testing.T) context.Context {
	ctx, stop := chromedp.NewExecAllocator(context.Background(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.NoSandbox, chromedp.ExecPath("chromium"), chromedp.WindowSize(1280, 800), chromedp.Flag("hide-scrollbars", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND , EXCLUDE 127.0.0.1"), chromedp.Flag("disable-component-update", true))...)
	t.Cleanup(stop)
	return ctx
}

// newTab starts a browser. Chromium logs each answer from 400 on; refusals lists the statuses that the test provokes on purpose.
func newTab(t *testing.T, base string, refusals ...int) *tab {
	t.Helper()
	ctx, stop := chromedp.NewContext(newBrowser(t))
	var mu sync.Mutex
	var complaints []string
	t.Cleanup(func() {
		stop()
		mu.Lock()
		defer mu.Unlock()
		for _, c := range complaints {
			t.Error(c)
		}
	})
	if err := chromedp.Listen(ctx, func(event any) {
		if c := complaint(event, base, refusals); c != "" {
			mu.Lock()
			defer mu.Unlock()
			complaints = append(complaints, c)
		}
	}); err != nil {
		t.Fatal(err)
	}
	return &tab{t, ctx, base}
}

func complaint(event any, base string, refusals []int) string {
	switch e := event.(type) {
	case *log.EventEntryAdded:
		if !slices.ContainsFunc(refusals, func(status int) bool { return strings.Contains(e.Entry.Text, fmt.Sprint("a status of ", status)) }) {
			return fmt.Sprintf("the browser logs: %s (%s)", e.Entry.Text, e.Entry.URL)
		}
	case *runtime.EventConsoleAPICalled:
		return "the page writes a console message"
	case *runtime.EventExceptionThrown:
		return "the page throws: " + e.ExceptionDetails.Text + " " + e.ExceptionDetails.Exception.Description
	case *network.EventRequestWillBeSent:
		if !strings.HasPrefix(e.Request.URL, base+"/") {
			return "the page asks for " + e.Request.URL
		}
	}
	return ""
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, steps...); err != nil {
		b.t.Fatal(err)
	}
}

// eval returns the value of an expression as text.
func (b *tab) eval(format string, args ...any) string {
	b.t.Helper()
	text, err := chromedp.Run(b.ctx, chromedp.Evaluate[string]("String("+fmt.Sprintf(format, args...)+")"))
	if err != nil {
		b.t.Fatal(err)
	}
	return text
}

// text joins the texts of the elements that a selector finds by |.
func (b *tab) text(selector string) string {
	b.t.Helper()
	return b.eval("[...document.querySelectorAll(%q)].map((e) => e.textContent).join('|')", selector)
}

// numbers returns an attribute of the elements that a selector finds.
func (b *tab) numbers(selector, attribute string) (out []float64) {
	b.t.Helper()
	for _, text := range strings.Fields(b.eval("[...document.querySelectorAll(%q)].map((e) => e.getAttribute(%q)).join(' ')", selector, attribute)) {
		n, err := strconv.ParseFloat(text, 64)
		if err != nil {
			b.t.Fatal(err)
		}
		out = append(out, n)
	}
	return out
}

// await waits until the text of a selector contains want. The page may reload meanwhile.
func (b *tab) await(selector, want string) {
	b.t.Helper()
	poll.Eventually(b.t, patience, "the page shows the text", func() error {
		got, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](fmt.Sprintf("document.querySelector(%q).textContent", selector)))
		if err != nil || !strings.Contains(got, want) {
			page, _ := chromedp.Run(b.ctx, chromedp.Evaluate[string]("document.body.innerText"))
			return fmt.Errorf("%s lacks %q (%v); the page:\n%.3000s", selector, want, err, page)
		}
		return nil
	})
}

// open goes to a fragment of the console, and waits for the page with that title.
func (b *tab) open(fragment, title string) {
	b.t.Helper()
	if strings.HasPrefix(b.eval("location.href"), b.base+"/console/") {
		b.eval("(document.querySelector('.page')?.remove(), location.hash = '#/elsewhere', location.hash = %q)", "#/"+fragment)
	} else {
		b.do(chromedp.Navigate(b.base + "/console/#/" + fragment))
	}
	b.await(fmt.Sprintf(".page[data-ready=%q]", title), "")
}

// press presses a control with the keyboard.
func (b *tab) press(selector string) {
	b.t.Helper()
	b.await(selector, "")
	b.eval("document.querySelector(%q).focus()", selector)
	b.do(chromedp.KeyEvent("\r"))
}

// fill replaces the text of a control.
func (b *tab) fill(selector, text string) {
	b.t.Helper()
	b.await(selector, "")
	b.eval("((e) => { e.value = %q; e.dispatchEvent(new Event('input')); })(document.querySelector(%q))", text, selector)
}

// look checks that the page fits a phone, and saves screenshots if they are wanted.
func (b *tab) look(name string) {
	b.t.Helper()
	for _, width := range []int64{360, 1280} {
		b.do(chromedp.EmulateViewport(width, 800))
		if over := b.eval("document.documentElement.scrollWidth - innerWidth > 0"); over != "false" {
			b.t.Errorf("%s is wider than %d px", name, width)
		}
		if dir := os.Getenv("DUNLIN_SCREENSHOTS"); dir != "" {
			for _, scheme := range []string{"dark", "light"} {
				b.shoot(filepath.Join(dir, fmt.Sprintf("%s-%d-%s.png", name, width, scheme)), scheme)
			}
		}
	}
}

func (b *tab) shoot(path, scheme string) {
	b.t.Helper()
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
	if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, media); err != nil {
		b.t.Fatal(err)
	}
	png, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	if err == nil {
		err = os.WriteFile(path, png, 0o644)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}
