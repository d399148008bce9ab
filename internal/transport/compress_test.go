package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/dunlindb/dunlin/internal/wire"
	"github.com/dunlindb/dunlin/ring"
)

func noise(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

// routed is a node with one route to all peers.
type routed struct {
	*Transport
	unknown atomic.Bool
	sent    atomic.Int64
}

func (w *world) routed(n byte, secret string, compress, far bool) *routed {
	r := &routed{}
	r.Transport = w.make(n, func(o *Options) {
		o.Secret, o.Compress = secret, compress
		o.Route = func(ring.NodeID) (Route, bool) {
			return Route{Far: far, Sent: func(n int) { r.sent.Add(int64(n)) }}, !r.unknown.Load()
		}
	})
	r.Handle("echo", echo)
	r.Handle("hang", func(ctx context.Context, _ ring.NodeID, _ []byte) ([]byte, error) { <-ctx.Done(); return nil, nil })
	w.start(r.Transport)
	return r
}

// repeatCost returns the bytes of the call and of the answer when a sends b the same 32 KiB for a second time.
func repeatCost(t *testing.T, a, b *routed) (call, answer int64) {
	t.Helper()
	body := noise(1, 32<<10)
	for range 2 {
		call, answer = a.sent.Load(), b.sent.Load()
		if got := mustCall(t, a.Transport, b.opt.Self, "echo", body); !bytes.Equal(got, body) {
			t.Fatal("the echo differs")
		}
		synctest.Wait()
	}
	return a.sent.Load() - call, b.sent.Load() - answer
}

func TestOnlyFarLinksOfWillingNodesAreCompressed(t *testing.T) {
	type side struct{ compress, far, want bool }
	for name, c := range map[string][2]side{
		"far":                    {{true, true, true}, {true, true, true}},
		"near":                   {{true, false, false}, {true, false, false}},
		"far only for one side":  {{true, true, true}, {true, false, false}},
		"the caller has it off":  {{false, true, false}, {true, true, false}},
		"the server has it off":  {{true, true, false}, {false, true, false}},
		"both nodes have it off": {{false, true, false}, {false, true, false}},
	} {
		for _, secret := range []string{"", "s3cret"} {
			t.Run(fmt.Sprintf("%s, secret %q", name, secret), func(t *testing.T) {
				bubble(t, func(t *testing.T, w *world) {
					call, answer := repeatCost(t, w.routed(1, secret, c[0].compress, c[0].far), w.routed(2, secret, c[1].compress, c[1].far))
					for i, n := range []int64{call, answer} {
						if c[i].want && (n == 0 || n > 100) || !c[i].want && n < 32<<10 {
							t.Errorf("node %d sent %d bytes; want compression: %v", i+1, n, c[i].want)
						}
					}
				})
			})
		}
	}
}

// A node that joins has connections before it knows the regions.
func TestCompressionBeginsWhenTheRouteIsKnown(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		a, b := w.routed(1, "", true, true), w.routed(2, "", true, true)
		a.unknown.Store(true)
		mustEcho(t, a.Transport, nodeID(2))
		first := a.peer(nodeID(2)).session
		a.unknown.Store(false)
		if call, _ := repeatCost(t, a, b); call == 0 || call > 100 || a.peer(nodeID(2)).session != first {
			t.Errorf("a repeated call took %d bytes, or another connection", call)
		}
	})
}

func TestCompressedLinksCarryFramesOfAllSizes(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		a := w.routed(1, "", true, true)
		w.routed(2, "", true, true)
		var calls sync.WaitGroup
		for i, n := range []int{0, 1, directBytes - 20, directBytes, batchBytes, chunkBytes + 1, callWindow + 1} {
			for _, body := range [][]byte{noise(byte(i), n), make([]byte, n)} {
				calls.Go(func() {
					if got, err := a.Call(t.Context(), nodeID(2), "echo", body); err != nil || !bytes.Equal(got, body) {
						t.Errorf("%d bytes: got %d, %v", n, len(got), err)
					}
				})
			}
		}
		calls.Wait()
	})
}

func TestCompressedLinksKeepHeartbeatsAndDeadlines(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		a := w.routed(1, "", true, true)
		w.routed(2, "", true, true)
		_, err := a.Call(within(t, time.Second), nodeID(2), "hang", nil)
		wantError(t, err, KindExpired, false)
		idle := a.peer(nodeID(2)).session
		time.Sleep(4 * silenceServer)
		if err := idle.cause(); err != nil {
			t.Fatalf("an idle connection ended: %v", err)
		}
		w.pipes.Cut(hostOf(2), hostOf(1))
		begin := time.Now()
		_, err = a.Call(within(t, time.Minute), nodeID(2), "echo", nil)
		wantError(t, err, KindLost, false)
		if took := time.Since(begin); took > silenceCaller+watchInterval {
			t.Errorf("the cut was noticed after %v", took)
		}
		w.pipes.Heal(hostOf(2), hostOf(1))
		mustEcho(t, a.Transport, nodeID(2))
	})
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// A connection has two senders and two receivers. So has a node for each far peer, in its two connections with it.
// docs/configuration.md states the bound.
func TestMemoryOfCompressionIsBoundedAndReleased(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		a := w.routed(1, "", true, true)
		w.routed(2, "", true, true)
		before := liveHeap()
		for i := range 12 { // three windows of short matches and literals, which take the most memory
			body := noise(byte(i), 1<<20)
			for j := range body {
				body[j] &= byte(1<<(1+i%8) - 1)
			}
			mustCall(t, a.Transport, nodeID(2), "echo", body)
		}
		synctest.Wait()
		held := liveHeap() - before
		t.Logf("%.1f MiB", float64(held)/(1<<20))
		if held < 2*(callWindow+answerWindow) || held > 20<<20 {
			t.Errorf("a connection holds %d bytes", held)
		}
		w.pipes.Break(hostOf(1), hostOf(2)) // the caller keeps the dead session until its next call
		synctest.Wait()
		if held := liveHeap() - before; held > 2<<20 {
			t.Errorf("%d bytes are held after the connection ended", held)
		}
	})
}

// compressedStream returns what a peer sends that compresses plain with a window of its choice.
func compressedStream(t testing.TB, window int, plain []byte) []byte {
	out := bytes.NewBuffer(appendFrame(nil, compressFrame))
	e, err := zstd.NewWriter(out, zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.Write(plain); err != nil || e.Flush() != nil {
		t.Fatal("not compressed", err)
	}
	return out.Bytes()
}

func TestBadCompressedStreamsAreRefused(t *testing.T) {
	ping := appendFrame(nil, pingFrame)
	for name, c := range map[string]struct {
		stream []byte
		off    bool
		want   error
	}{
		"a larger window":      {stream: compressedStream(t, 2*callWindow, ping), want: zstd.ErrWindowSizeExceeded},
		"a frame too large":    {stream: compressedStream(t, callWindow, appendFrame(nil, make([]byte, minMaxFrame+1))), want: wire.ErrMalformed},
		"a stream in a stream": {stream: compressedStream(t, callWindow, compressedStream(t, callWindow, ping)), want: wire.ErrMalformed},
		"no zstd":              {stream: append(appendFrame(nil, compressFrame), ping...), want: zstd.ErrMagicMismatch},
		"not agreed":           {stream: compressedStream(t, callWindow, ping), off: true, want: wire.ErrMalformed},
		"the peer closes":      {stream: compressedStream(t, callWindow, ping), want: io.EOF},
	} {
		r := receiver{from: bytes.NewReader(c.stream), limit: minMaxFrame, window: callWindow}
		if c.off {
			r.window = 0
		}
		var err error
		for err == nil {
			var b []byte
			if b, err = r.next(); err == nil {
				_, err = decodeFrame(b)
			}
		}
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

// FuzzReceiver checks that no stream makes the reader panic, return a frame above the limit, or allocate much beside the frames.
func FuzzReceiver(f *testing.F) {
	frames := appendFrame(appendFrame(nil, pingFrame), bytes.Repeat(noise(1, 40), 40))
	f.Add(frames)
	f.Add(compressedStream(f, callWindow, frames))
	f.Add(compressedStream(f, 1<<10, bytes.Repeat(frames, 3)))
	f.Add(append(appendFrame(nil, compressFrame), 0x28, 0xb5, 0x2f, 0xfd, 0xa0, 0, 0, 0, 0x7f, 8, 0, 0, 0)) // one segment of 2 GB
	f.Fuzz(func(t *testing.T, stream []byte) {
		r := receiver{from: iotest.HalfReader(bytes.NewReader(stream)), limit: minMaxFrame, window: callWindow}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range 16 {
			b, err := r.next()
			if err != nil {
				break
			}
			if len(b) == 0 || len(b) > minMaxFrame {
				t.Fatalf("a frame of %d bytes", len(b))
			}
		}
		// Each zstd frame may ask for a larger window than the one before, and the smaller one becomes garbage.
		runtime.ReadMemStats(&after)
		if n, most := after.TotalAlloc-before.TotalAlloc, (1+bytes.Count(stream, []byte{0x28, 0xb5, 0x2f, 0xfd}))*2*callWindow; n > uint64(most) {
			t.Fatalf("%d bytes allocated for a stream of %d", n, len(stream))
		}
	})
}
