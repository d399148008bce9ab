package kv

import (
	"fmt"
	"testing"
)

// nginx reads 4 KiB of an answer's header. The contexts of reads and writes leave room for the other fields.
func TestContextsStayShort(t *testing.T) {
	for name, c := range map[string]struct {
		lww, older bool
		most       int
	}{
		"siblings":           {most: 1600},
		"lww":                {lww: true, most: 400},
		"beside older nodes": {older: true, most: 3500},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.target.Props.LastWriteWins = c.lww
			w.Service = New(oneCopy{w}, Options{Now: w.now, OlderNodes: func() bool { return c.older }})
			var last Result
			for i := range 200 {
				last = w.put("v", named(fmt.Sprint("id", i)), after(last))
				read, err := w.Read(t.Context(), Read{Target: w.target})
				if err != nil || len(read.Live) != 1 || len(read.Token) > c.most || len(last.Token) > c.most {
					t.Fatalf("write %d: %d values, tokens of %d and %d bytes, %v", i, len(read.Live), len(last.Token), len(read.Token), err)
				}
				if plain := read.Context.Short(w.record.Object).Token(w.target.Scope()); c.older && read.Token != plain {
					t.Fatalf("write %d: older nodes cannot read the token", i)
				}
			}
		})
	}
}
