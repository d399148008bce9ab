package logqueue

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// output takes no line until open is closed.
type output struct {
	open chan struct{}
	text bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	<-o.open
	return o.text.Write(b)
}

func TestALineIsWrittenWhenWriteReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &output{open: make(chan struct{})}
		time.AfterFunc(patience/2, func() { close(out.open) })
		if fmt.Fprintln(New(out, nil), "a"); out.text.String() != "a\n" {
			t.Errorf("%q", &out.text)
		}
	})
}

func TestAStalledOutputHoldsUpOneLineOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &output{open: make(chan struct{})}
		var w *Writer
		w = New(out, func(lines int) { fmt.Fprintln(w, "dropped", lines) })
		begin, large := time.Now(), strings.Repeat("x", maxBytes/2)
		for _, line := range []string{"a", "b", large, large, large, "c"} {
			fmt.Fprintln(w, line)
		}
		if w.Flush(time.Second); time.Since(begin) != patience+time.Second {
			t.Errorf("the lines and the flush took %v", time.Since(begin))
		}
		close(out.open)
		w.Flush(time.Second)
		if got := strings.ReplaceAll(out.text.String(), large, "large"); got != "a\nb\nlarge\nc\ndropped 2\n" {
			t.Errorf("%q", got)
		}
	})
}
