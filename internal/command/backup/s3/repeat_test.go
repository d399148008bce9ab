package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

var content = bytes.Repeat([]byte("0123456789"), 20_000)

// operations each expect the object "old", and check their result.
var operations = map[string]func(context.Context, *Bucket) error{
	"writing": func(ctx context.Context, b *Bucket) error { return b.Create(ctx, "new", content) },
	"reading": func(ctx context.Context, b *Bucket) error {
		got, err := b.Get(ctx, "old", 1<<20)
		if err == nil && !bytes.Equal(got, content) {
			panic(fmt.Sprintf("%d bytes", len(got)))
		}
		return err
	},
	"listing": func(ctx context.Context, b *Bucket) error {
		got, err := b.List(ctx, "o")
		if err == nil && (len(got) != 1 || got[0] != Object{"old", int64(len(content))}) {
			panic(fmt.Sprint(got))
		}
		return err
	},
	"deleting": func(ctx context.Context, b *Bucket) error { return b.Delete(ctx, "old") },
}

// halfAnswer lets the store do a request, and sends half of the answer.
func (w *world) halfAnswer(out http.ResponseWriter, r *http.Request) {
	whole := httptest.NewRecorder()
	if w.store.ServeHTTP(whole, r); whole.Body.Len() > 0 {
		maps.Copy(out.Header(), whole.Header())
		out.WriteHeader(whole.Code)
		_, _ = out.Write(whole.Body.Bytes()[:whole.Body.Len()/2])
		out.(http.Flusher).Flush()
	}
}

func (w *world) troubleNamed(name string) http.HandlerFunc {
	return map[string]http.HandlerFunc{
		"slow down": refuse(503, "SlowDown", ""),
		"timeout":   refuse(400, "RequestTimeout", ""),
		"proxy":     func(out http.ResponseWriter, _ *http.Request) { http.Error(out, "<html>", http.StatusBadGateway) },
		"reset":     func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"stalled request": func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.CopyN(io.Discard, r.Body, 1000)
			<-w.closed
		},
		"broken answer":  func(out http.ResponseWriter, r *http.Request) { w.halfAnswer(out, r); panic(http.ErrAbortHandler) },
		"stalled answer": func(out http.ResponseWriter, r *http.Request) { w.halfAnswer(out, r); <-w.closed },
	}[name]
}

func (w *world) filled() *Bucket {
	b := w.bucket()
	if err := b.Create(w.Context(), "old", content); err != nil {
		w.Fatal(err)
	}
	return b
}

func TestTroubleCostsTimeAndEndlessTroubleEnds(t *testing.T) {
	for _, trouble := range []string{"slow down", "timeout", "proxy", "reset", "stalled request", "broken answer", "stalled answer"} {
		for verb, operation := range operations {
			inWorld(t, trouble+" "+verb, plainKeys, func(w *world) {
				b, begun := w.filled(), time.Now()
				w.set(w.troubleNamed(trouble))
				time.AfterFunc(time.Minute, func() { w.set(nil) })
				if err := operation(w.Context(), b); err != nil || time.Since(begun) < time.Minute || time.Since(begun) > 3*time.Minute {
					w.Errorf("after %s: %v", time.Since(begun), err)
				}
				if len(w.notes) == 0 || len(w.notes) > 3 || !strings.HasPrefix(w.notes[0], verb+" s3://backups/") {
					w.Errorf("notes: %q", w.notes)
				}
				w.set(w.troubleNamed(trouble))
				begun = time.Now()
				if wantError(w, operation(w.Context(), b), "has failed for"); time.Since(begun) > 11*time.Minute {
					w.Errorf("it took %s", time.Since(begun))
				}
			})
		}
	}
}

func TestASlowTransferIsNoStall(t *testing.T) {
	for _, verb := range []string{"writing", "reading"} {
		inWorld(t, verb, plainKeys, func(w *world) {
			b := w.filled()
			w.set(func(out http.ResponseWriter, r *http.Request) {
				var body bytes.Buffer
				for err := error(nil); err == nil; time.Sleep(time.Second) {
					_, err = io.CopyN(&body, r.Body, 4096)
				}
				r.Body = io.NopCloser(&body)
				whole := httptest.NewRecorder()
				w.store.ServeHTTP(whole, r)
				maps.Copy(out.Header(), whole.Header())
				for ; whole.Body.Len() > 0; time.Sleep(15 * time.Second) {
					_, _ = out.Write(whole.Body.Next(4096))
					out.(http.Flusher).Flush()
				}
			})
			if err := operations[verb](w.Context(), b); err != nil || len(w.notes) > 0 {
				w.Errorf("%v, %q", err, w.notes)
			}
			time.Sleep(time.Minute) // the handler ends
		})
	}
}

func TestARefusalIsNotRepeated(t *testing.T) {
	refusals := map[string]string{"AccessDenied": "s3:PutObject", "InvalidAccessKeyId": "renew the keys", "NoSuchBucket": "NoSuchBucket"}
	for code, want := range refusals {
		inWorld(t, code, plainKeys, func(w *world) {
			w.set(refuse(403, code, ""))
			for _, operation := range operations {
				wantError(w, operation(w.Context(), w.bucket()), want)
			}
			if len(w.seen()) != len(operations) {
				w.Errorf("%d requests", len(w.seen()))
			}
		})
	}
}

func TestAnInterruptEndsTheWaiting(t *testing.T) {
	for _, trouble := range []string{"slow down", "stalled answer"} {
		inWorld(t, trouble, plainKeys, func(w *world) {
			b, begun := w.filled(), time.Now()
			w.set(w.troubleNamed(trouble))
			ctx, cancel := context.WithCancel(w.Context())
			time.AfterFunc(7*time.Second, cancel)
			if _, err := b.List(ctx, ""); !errors.Is(err, context.Canceled) || time.Since(begun) != 7*time.Second {
				w.Errorf("after %s: %v", time.Since(begun), err)
			}
		})
	}
}

func TestCreateReplacesNothing(t *testing.T) {
	inWorld(t, "conditional", plainKeys, func(w *world) {
		b := w.filled()
		for _, other := range [][]byte{[]byte("other"), content[:100]} {
			if err := b.Create(w.Context(), "old", other); !errors.Is(err, fs.ErrExist) {
				w.Error(err)
			}
		}
		if _, err := b.Get(w.Context(), "none", 1); !errors.Is(err, fs.ErrNotExist) || operations["reading"](w.Context(), b) != nil {
			w.Error(err)
		}
	})
	inWorld(t, "a store without conditions", plainKeys, func(w *world) {
		w.set(func(out http.ResponseWriter, r *http.Request) {
			if r.Header.Get("If-None-Match") != "" {
				refuse(501, "NotImplemented", "")(out, r)
			} else {
				w.store.ServeHTTP(out, r)
			}
		})
		if err := operations["reading"](w.Context(), w.filled()); err != nil {
			w.Error(err)
		}
	})
}

func TestAListingContinuesAfterAnError(t *testing.T) {
	inWorld(t, "", plainKeys, func(w *world) {
		b := w.bucket()
		for i := range 5 {
			must(0, b.Create(w.Context(), fmt.Sprint(i), []byte("v")))
		}
		w.set(func(out http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("continuation-token") {
				refuse(500, "InternalError", "")(out, r)
				return
			}
			r.URL.RawQuery += "&max-keys=2"
			w.store.ServeHTTP(out, r)
		})
		if got, err := b.List(w.Context(), ""); err != nil || len(got) != 5 {
			w.Errorf("%v, %v", got, err)
		}
	})
}
