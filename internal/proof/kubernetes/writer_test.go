package kubernetes

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// An entry is a key with the size of its value. The value follows from the key, and cannot be compressed.
type entry struct {
	path string
	size int
}

var lastKey atomic.Int64

func newEntry(size int) entry { return entry{fmt.Sprint("/kv/story/", lastKey.Add(1)), size} }

func (e entry) value() []byte {
	value := make([]byte, e.size)
	rand.NewChaCha8(sha256.Sum256([]byte(e.path))).Read(value)
	return value
}

func (s *set) newClient(keepAlive bool) *http.Client {
	return &http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{DisableKeepAlives: !keepAlive, TLSClientConfig: s.tls}}
}

// request returns the body of a successful answer of the Service. A request with a body is sent only once.
func (s *set) request(client *http.Client, method, path string, body []byte) ([]byte, error) {
	r, err := http.NewRequest(method, s.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.GetBody = nil // or net/http may repeat the request when a kept connection breaks
	r.Header.Set("Authorization", "Bearer "+s.token)
	answer, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	body, err = io.ReadAll(answer.Body)
	if answer.StatusCode >= 300 {
		return nil, fmt.Errorf("%s %s: %s: %.300s", method, path, answer.Status, body)
	}
	return body, err
}

// fill stores so many MiB.
func (s *set) fill(mebibytes int) {
	s.Helper()
	for range 4 * mebibytes {
		e := newEntry(256 << 10)
		if _, err := s.request(s.client, "PUT", e.path, e.value()); err != nil {
			s.Fatal(err)
		}
		s.stored = append(s.stored, e)
	}
}

// readBack checks every acknowledged write. Reads repair replicas, so stories call it only at their end.
func (s *set) readBack() {
	s.Helper()
	if len(s.stored) == 0 {
		s.Fatal("no write was acknowledged")
	}
	client := s.newClient(true)
	defer client.CloseIdleConnections()
	for _, e := range s.stored {
		if got, err := s.request(client, "GET", e.path, nil); err != nil || !bytes.Equal(got, e.value()) {
			s.Fatalf("the acknowledged value of %s was not read back: got %d bytes, and the error %v", e.path, len(got), err)
		}
	}
	s.Logf("all %d acknowledged keys were read back", len(s.stored))
}

// A writer writes new keys through the Service, and repeats nothing.
type writer struct {
	set    *set
	mu     sync.Mutex // also guards set.stored while the writer runs
	total  int
	failed []string
}

func (w *writer) run(ctx context.Context, keepAlive bool, pause time.Duration) {
	client := w.set.newClient(keepAlive)
	defer client.CloseIdleConnections()
	for tick := time.Tick(pause); ctx.Err() == nil; <-tick {
		e := newEntry(100)
		_, err := w.set.request(client, "PUT", e.path, e.value())
		w.mu.Lock()
		w.total++
		if err == nil {
			w.set.stored = append(w.set.stored, e)
		} else {
			w.failed = append(w.failed, fmt.Sprintf("%s, kept alive %t: %v", time.Now().Format(time.StampMilli), keepAlive, err))
		}
		w.mu.Unlock()
	}
}

// awaitWrites waits until so many more writes have ended.
func (w *writer) awaitWrites(more int) {
	w.set.Helper()
	count := func() int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.total
	}
	want := count() + more
	w.set.await(func() error {
		if got := count(); got < want {
			return fmt.Errorf("only %d of %d writes have ended", got, want)
		}
		return nil
	})
}

// step runs do beside a writer. No write may fail.
func (s *set) step(name string, do func(*writer)) {
	s.Helper()
	if failed := s.roughStep(name, do); failed > 0 {
		s.Errorf("%s: %d writes failed, want none", name, failed)
	}
}

// roughStep runs do beside a writer, and returns the number of failed writes.
func (s *set) roughStep(name string, do func(*writer)) int {
	s.Helper()
	w, begin := &writer{set: s}, time.Now()
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	var running sync.WaitGroup
	running.Go(func() { w.run(ctx, false, 100*time.Millisecond) })
	for range 6 { // so that most pods have a kept connection
		running.Go(func() { w.run(ctx, true, 500*time.Millisecond) })
	}
	do(w)
	cancel()
	running.Wait()
	s.Logf("%s took %.0f s; %d of %d writes failed", name, time.Since(begin).Seconds(), len(w.failed), w.total)
	for _, failure := range w.failed[:min(5, len(w.failed))] {
		s.Log(failure)
	}
	return len(w.failed)
}
