package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/client"
)

func TestSlowLinkKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parts = 50
		s := &slowLink{least: 5 * time.Millisecond, most: 20 * time.Millisecond}
		from, sender := io.Pipe()
		receiver, to := io.Pipe()
		began := time.Now()
		go func() {
			for i := range parts {
				_, _ = sender.Write([]byte{byte(i)})
				time.Sleep(time.Millisecond)
			}
			_ = sender.Close()
		}()
		go func() {
			s.delay(to, from)
			_ = to.Close()
		}()
		got := make([]byte, 1)
		for i := range parts {
			if _, err := io.ReadFull(receiver, got); err != nil || int(got[0]) != i {
				t.Fatalf("part %d: %v, %v", i, got, err)
			}
			if late := time.Since(began) - time.Duration(i)*time.Millisecond; late < s.least || late > s.most {
				t.Errorf("part %d is %v late", i, late)
			}
		}
		if _, err := receiver.Read(got); err != io.EOF {
			t.Errorf("after the last part: %v", err)
		}
	})
}

// Each try is compared with what is predicted for the time that it really waited, and its way.
func TestStaleReadsAreCompared(t *testing.T) {
	cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		doc := client.Staleness{Writes: 500}
		for _, q := range [][2]int{{1, 1}, {1, 2}, {2, 1}} {
			c := client.StalenessChoice{R: q[0], W: q[1]}
			for ms := range strings.SplitSeq(r.URL.Query().Get("t"), ",") {
				share := 0.0
				if ms == "1.75" && c.R == 1 && c.W == 2 {
					share = 0.25
				}
				c.Stale = append(c.Stale, share)
			}
			doc.Choices = append(doc.Choices, c)
		}
		_ = json.NewEncoder(w).Encode(doc)
	}))
	defer cluster.Close()
	c, err := client.New([]string{cluster.URL}, client.Options{Tries: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s := &staleReads{Points: stalePoints()}
	var tries []staleTry
	for i, p := range s.Points {
		for n := range 400 {
			missed := n < 120 && p.R == 1 && p.W == 2 && p.Wait == 1
			took := 500 * time.Microsecond
			if p.R > 1 {
				took = time.Second // more than the way
			}
			tries = append(tries, staleTry{point: i, waited: time.Duration(p.Wait*1.25*1e6) * time.Nanosecond, took: took, missed: missed})
		}
	}
	if err := s.compare(t.Context(), c, tries); err != nil {
		t.Fatal(err)
	}
	text := s.markdown()
	for _, want := range []string{
		"| 1 | 2 | 1 | 30.0 ± 4.5 | 25.0 | 5.0 |\n",
		"| 1 | 2 | 2 | 0.0 ± 0.7 | 0.0 | 0.0 |\n",
		"off by 0.28 points on average, and by 5.00 at most. It used 500 writes. Each line has at least 400 reads",
		"Of 1200 reads with R + W = 4 right after the answer, 0 missed the write.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
